/** A point-in-time copy of a data store, which runs beside the live one until it is removed. */

import { existsSync, readFileSync, rmSync } from "node:fs";
import { rmdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { dumpFiles, terminateServer } from "../../adapters/adapters.ts";
import { defaultDatabase } from "../../core/model/database/postgres.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { withDirectoryLock } from "./directory-lock.ts";
import { chooseDestination, executeRestore, printPlan, printProgress } from "./from-archive.ts";
import { defaultDirectory, type RestoreJob } from "./options.ts";

/** Saved with the restored data, for later commands. */
interface SideCopyInfo {
  readonly store: string;
  readonly to: string;
  readonly socketDir: string;
  readonly port: number;
}

const infoFile = "beside.json";

export async function restoreSideCopy(job: RestoreJob, directory: string): Promise<void> {
  if (job.options.plan) return await restoreInto(job, directory);
  const target = job.to === null ? "the end of the archive" : new Date(job.to).toISOString();
  await withDirectoryLock(directory, `restoring a copy to ${target}`, () => restoreInto(job, directory));
}

async function restoreInto(job: RestoreJob, directory: string): Promise<void> {
  const { store, options, signal } = job;
  if (existsSync(join(directory, infoFile)) && !options.plan)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${directory} already has a restored copy: inspect it, or remove it with "${commandFor(directory)} --end"`,
    );
  const chosen = await chooseDestination(job);
  const until = printPlan(store, chosen, directory);
  printProgress(
    `the restored copy will lack writes made after the target time. The live ${store.name} is not changed`,
  );
  if (options.plan) return;
  const { server, copyMs, recoveryMs } = await executeRestore(chosen, directory, options, signal);
  const info: SideCopyInfo = { store: store.name, to: until, socketDir: server.socketDir, port: server.port };
  writeOutputFile(join(directory, infoFile), `${JSON.stringify(info)}\n`);
  process.stdout.write(
    [
      `${store.name} as it was at ${until} runs beside the live data store, after ${describeSpan(copyMs + recoveryMs)} (last commit: ${chosen.plan.stop.lastCommitAt ?? "none near the target time"})`,
      `look at it:         psql -h ${shellWord(server.socketDir)} -U holdfast ${shellWord(databaseArgument(store.databases?.[0]?.name ?? defaultDatabase))}`,
      `copy a table back:  ${commandFor(directory)} --table NAME`,
      "                    (or --schema NAME, --database NAME)",
      `remove it:          ${commandFor(directory)} --end`,
      "",
    ].join("\n"),
  );
}

/** psql would take some names for an option or a connection string. */
const databaseArgument = (name: string) =>
  /^-|=|:\/\//.test(name) ? `dbname='${name.replace(/['\\]/g, "\\$&")}'` : name;

/** Returns the command prefix that selects this copy. The directory is named after its data store. */
function commandFor(directory: string): string {
  const parent = dirname(directory);
  return `holdfast restore ${basename(directory)}${parent === defaultDirectory ? "" : ` --folder ${shellWord(parent)}`}`;
}

export function sideCopyIn(directory: string): SideCopyInfo {
  const path = join(directory, infoFile);
  if (existsSync(path)) return JSON.parse(readFileSync(path, "utf8")) as SideCopyInfo;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `there is no restored copy in ${directory}: make one with "${commandFor(directory)} --to 14:03"`,
  );
}

export async function removeSideCopy(directory: string): Promise<void> {
  if (!existsSync(join(directory, "restore.json")))
    throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", `there is no restored copy in ${directory}`);
  await withDirectoryLock(directory, "removing the copy", async () => {
    await terminateServer(join(directory, "data"));
    for (const name of ["data", "wal", "socket", ...dumpFiles, infoFile, "restore.json"])
      rmSync(join(directory, name), { recursive: true, force: true });
    // The directory remains if it has other files or is a mount point.
    await rmdir(directory).catch(() => undefined);
  });
  process.stdout.write(`the copy in ${directory} is removed\n`);
}
