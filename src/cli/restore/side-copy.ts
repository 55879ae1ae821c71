/** A point-in-time copy of a data store, which runs beside the live one until it is removed. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { rmdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { dumpFiles, terminateServer } from "../../adapters/adapters.ts";
import { defaultDatabase } from "../../core/model/database/postgres.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { chooseDestination, executeRestore, printPlan, printProgress } from "./from-archive.ts";
import { defaultDirectory, type RestoreJob } from "./options.ts";

/** Saved with the restored data, for later commands. */
interface Beside {
  readonly store: string;
  readonly to: string;
  readonly socketDir: string;
  readonly port: number;
}

const besideFile = "beside.json";

export async function restoreSideCopy(job: RestoreJob, folder: string): Promise<void> {
  const { store, options, signal } = job;
  if (existsSync(join(folder, besideFile)) && !options.plan)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${folder} already has a restored copy: inspect it, or remove it with "${commandFor(folder)} --end"`,
    );
  const chosen = await chooseDestination(job);
  const until = printPlan(store, chosen, folder);
  printProgress(
    `the restored copy will lack writes made after the target time. The live ${store.name} is not changed`,
  );
  if (options.plan) return;
  const { server, copyMs, recoveryMs } = await executeRestore(chosen, folder, options, signal);
  const beside: Beside = { store: store.name, to: until, socketDir: server.socketDir, port: server.port };
  writeFileSync(join(folder, besideFile), `${JSON.stringify(beside)}\n`);
  process.stdout.write(
    [
      `${store.name} as it was at ${until} runs beside the live data store, after ${describeSpan(copyMs + recoveryMs)} (last commit: ${chosen.plan.stop.lastCommitAt ?? "none near the target time"})`,
      `look at it:         psql -h ${server.socketDir} -U holdfast ${store.databases?.[0]?.name ?? defaultDatabase}`,
      `copy a table back:  ${commandFor(folder)} --table NAME`,
      "                    (or --schema NAME, --database NAME)",
      `remove it:          ${commandFor(folder)} --end`,
      "",
    ].join("\n"),
  );
}

/** Returns the command prefix that selects this copy. The directory is named after its data store. */
function commandFor(folder: string): string {
  const above = dirname(folder);
  return `holdfast restore ${basename(folder)}${above === defaultDirectory ? "" : ` --folder ${above}`}`;
}

export function sideCopyIn(folder: string): Beside {
  const path = join(folder, besideFile);
  if (existsSync(path)) return JSON.parse(readFileSync(path, "utf8")) as Beside;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `there is no restored copy in ${folder}: make one with "${commandFor(folder)} --to 14:03"`,
  );
}

export async function removeSideCopy(folder: string): Promise<void> {
  if (!existsSync(join(folder, "restore.json")))
    throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", `there is no restored copy in ${folder}`);
  await terminateServer(join(folder, "data"));
  for (const name of ["data", "wal", "socket", ...dumpFiles, besideFile, "restore.json"])
    rmSync(join(folder, name), { recursive: true, force: true });
  // The directory remains if it has other files or is a mount point.
  await rmdir(folder).catch(() => undefined);
  process.stdout.write(`the copy in ${folder} is removed\n`);
}
