/**
 * Archives WAL that a former primary had not archived when it stopped. A standby archives nothing and removes such files, so
 * the user's archive would have a gap that no restore could pass.
 *
 * - LEFTWAL-1. Before the member starts as a standby, the files are hard-linked next to its data, or next to its WAL if that
 *   is stored elsewhere. Copying them could fill the data disk.
 * - LEFTWAL-2. The user's `archive_command` archives them. Each file stays until the command succeeds, and a failure does not
 *   block other files: the archive may already have the file, and many commands reject duplicates.
 * - LEFTWAL-3. Both links refer to the same file, so PostgreSQL must not recycle it (`Server`'s role file sets
 *   `wal_recycle`).
 */

import { existsSync } from "node:fs";
import { link, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type { SpanMs } from "../../../core/model/time.ts";
import { makeSymlink, move, syncPath } from "../../../host/files/durable.ts";
import { ifMissing } from "../../../host/files/missing.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import { BackgroundTask } from "../background-task.ts";
import { runTool } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { unarchivedWalDirectory } from "../server/settings/server-files.ts";
import { userSettingsOf } from "../server/settings/settings.ts";
import { findLinkedWal, retainedDirectoryName } from "../server/storage/directory-checks.ts";
import { makePrivateDirectory, writeDurable } from "../server/storage/durable-file.ts";

const everyMs: SpanMs = 5000;
/** The same delay as PostgreSQL's archiver uses after a failure. */
const retryMs: SpanMs = 60_000;
/** Long enough to upload a segment over a slow link. */
const archivedWithinMs: SpanMs = 300_000;

const directoryOf = ({ context }: Server) => unarchivedWalDirectory(context.stateDir);

function archiveCommandOf({ context }: Server): string {
  const { archive_mode: mode = "off", archive_command: command = "" } = userSettingsOf(context.conf);
  // With `always`, a standby archives by itself.
  return /^(on|true|yes|1)$/i.test(mode) ? command.trim() : "";
}

/** LEFTWAL-1. To be called before a start as a standby. */
export async function saveUnarchivedWal(server: Server): Promise<void> {
  if (archiveCommandOf(server) === "") return;
  const walDir = join(server.dataDir, "pg_wal");
  // The directory may be missing: PostgreSQL recreates it.
  const statusFiles = await readdir(join(walDir, "archive_status")).catch(ifMissing([]));
  const ready = statusFiles.filter((name) => name.endsWith(".ready"));
  if (ready.length === 0) return;
  const { account, stateDir } = server.context;
  const directory = directoryOf(server);
  await makePrivateDirectory(join(stateDir, "unarchived"), account);
  if (!existsSync(directory)) {
    // The path may be a dangling symlink to a disk that was replaced.
    await rm(directory, { force: true });
    const wal = await findLinkedWal(server.dataDir);
    if (wal !== null) {
      const onWalDisk = join(wal, retainedDirectoryName, "pgsql_tmp.unarchived");
      for (const each of [join(wal, retainedDirectoryName), onWalDisk])
        await makePrivateDirectory(each, account);
      await makeSymlink(onWalDisk, directory);
    }
  }
  for (const each of [directory, join(directory, "archive_status")])
    await makePrivateDirectory(each, account);
  for (const status of ready) {
    const name = status.slice(0, -".ready".length);
    const [from, to] = [join(walDir, name), join(directory, name)];
    // After a crash, PostgreSQL may have the status of a file that is gone.
    if (!existsSync(from)) continue;
    await link(from, to).catch(async (error: NodeJS.ErrnoException) => {
      // EXDEV: `pg_wal` may be a mount point. EEXIST: an interrupted call has already created the link.
      if (error.code === "EXDEV")
        await writeDurable(to, await readFile(from, { flag: noFollow.read }), account);
      else if (error.code !== "EEXIST") throw error;
    });
    await syncPath(directory);
    await writeDurable(join(directory, "archive_status", status), "", account);
    const done = join(walDir, "archive_status", `${name}.done`);
    await move(join(walDir, "archive_status", status), done);
  }
}

export class UnarchivedWal {
  readonly #server: Server;
  readonly #task = new BackgroundTask();
  /** Why files are still unarchived; empty if there are none, or the command succeeds. */
  problem = "";

  constructor(server: Server) {
    this.#server = server;
  }

  /** LEFTWAL-2. To be called with each inspection. */
  refresh(): void {
    this.#task.run(everyMs, async () => {
      try {
        await this.#archive();
        this.problem = "";
      } catch (error) {
        this.#task.scheduleIn(retryMs);
        const { member } = this.#server.context.conf;
        this.problem = `WAL that ${member.name} did not archive while it was the primary waits in ${directoryOf(this.#server)} for archive_command (${(error as Error).message}): remove any file in that directory that is already archived`;
      }
    });
  }

  async #archive(): Promise<void> {
    const command = archiveCommandOf(this.#server);
    const directory = directoryOf(this.#server);
    const names = command === "" ? [] : await readdir(directory).catch(() => []);
    let failure: unknown;
    for (const name of names.filter((one) => /^[0-9A-F]{8}/.test(one)).sort()) {
      const path = join(directory, name);
      const values: Readonly<Record<string, string>> = { "%p": path, "%f": name, "%%": "%" };
      const text = command.replace(/%[pf%]/g, (placeholder) => values[placeholder] ?? placeholder);
      const { binaries, account } = this.#server.context;
      const signal = AbortSignal.timeout(archivedWithinMs);
      const cwd = this.#server.dataDir;
      const access = { ...this.#server.access, writable: [...this.#server.access.writable, directory] };
      try {
        await runTool({ binaries, account, program: "/bin/sh", args: ["-c", text], access, cwd, signal });
        await rm(join(directory, "archive_status", `${name}.ready`), { force: true });
        await rm(path, { force: true });
      } catch (error) {
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
  }
}
