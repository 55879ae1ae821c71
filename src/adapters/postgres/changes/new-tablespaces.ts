/**
 * Starts a standby that has to replay CREATE TABLESPACE.
 *
 * The statement names a directory that an operator created on the primary's host, and replay does not create it. If the
 * directory is missing on the standby's host, or belongs to another user, the standby exits and cannot start again.
 */
import { readdirSync, statSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { DatabaseError } from "../database-error.ts";
import { openWalSource, readLocalHistory } from "../replication/local-timeline.ts";
import { readNewTablespace } from "../replication/wal-reader.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import type { OsUser } from "../server/os-user.ts";
import type { Server } from "../server/server.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import { listCommits } from "./divergence.ts";

export async function startStandby(
  server: Server,
  signal: AbortSignal,
  mode?: Parameters<Server["start"]>[1],
): Promise<void> {
  try {
    await server.start(signal, mode);
  } catch (error) {
    if (
      signal.aborted ||
      !(error instanceof DatabaseError) ||
      !(await createMissingDirectories(server, signal))
    )
      throw error;
    await server.start(signal, mode);
  }
}

/** Creates missing tablespace directories. Resolves with false if none needed fixing. */
async function createMissingDirectories(server: Server, signal: AbortSignal): Promise<boolean> {
  const { account, conf } = server.context;
  const { name } = conf.member;
  // If the WAL is unreadable, the caller reports the server's original error.
  const locations = await newTablespaceLocations(server.dataDir, signal).catch(() => []);
  const unusable = locations.filter((path) => isUnusable(path, account));
  for (const path of unusable) {
    const because = await createDirectory(path, account).catch((error: Error) => error.message);
    if (because !== "")
      throw new DatabaseError(
        "HOLDFAST_PG_START",
        `${name} needs the directory ${path} on its host for a new tablespace of its primary, and the agent cannot create it (${because}); run on that host: install -d -m 700 -o ${account.name} ${path}`,
        { retryable: true },
      );
    server.log(
      `the directory ${path} was created on the host of ${name}, for a new tablespace of its primary`,
    );
  }
  return unusable.length > 0;
}

/** Resolves with the reason for a failure, or an empty string on success. */
async function createDirectory(path: string, account: OsUser): Promise<string> {
  // PostgreSQL must be able to traverse the parent directories.
  await mkdir(dirname(path), { recursive: true, mode: 0o755 });
  await makePrivateDirectory(path, account);
  return isUnusable(path, account) ? "it belongs to another user" : "";
}

/** Whether the directory is missing, or is empty and owned by another user. A directory with files is left alone. */
function isUnusable(path: string, { uid }: OsUser): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  return found === undefined || (found.uid !== uid && readdirSync(path).length === 0);
}

/** Lists the locations of tablespaces that were created after the last checkpoint. */
async function newTablespaceLocations(dataDir: string, signal: AbortSignal): Promise<readonly string[]> {
  const { redo } = readControlFile(dataDir) ?? {};
  if (redo === undefined) return [];
  const source = openWalSource(join(dataDir, "pg_wal"), readLocalHistory(dataDir, Number.MAX_SAFE_INTEGER));
  const found: string[] = [];
  await listCommits(source, redo, Number.MAX_SAFE_INTEGER, (record) => {
    signal.throwIfAborted();
    found.push(...readNewTablespace(record));
  });
  return found;
}
