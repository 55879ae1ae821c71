/**
 * The fault `drop-table`: a table is dropped under load, and restored from the archive with the operator's
 * commands.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { openDestination, planRestore, readCatalogue } from "../adapters/adapters.ts";
import type { Topology } from "../core/model/topology.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { programFile } from "../host/program-file.ts";
import type { Composition } from "./compose.ts";
import { pause } from "./faults.ts";
import { dataStoreName, type LabLayout, regionNames } from "./layout.ts";
import { openSession } from "./sql-session.ts";
import type { World } from "./world.ts";

const table = "orders";

/** An archive beside the regions: a directory for each of `regions`. */
export function archiveIn(
  root: string,
  regions: readonly string[] = [regionNames[2]],
): NonNullable<Composition["archive"]> {
  const places = regions.map((region) => {
    const [name, folder] = regions.length === 1 ? ["near", "archive"] : [region, `archive-${region}`];
    const path = join(root, folder);
    mkdirSync(path, { mode: 0o711 });
    return { name, to: { kind: "folder", region, path } as const };
  });
  return { places };
}

/** Resolves when every archive destination has a base backup. */
export async function untilBackedUp({ dataStores }: Topology, signal: AbortSignal): Promise<void> {
  for (const { name, archive } of dataStores)
    for (const place of archive?.places ?? [])
      while ((await readCatalogue(openDestination(place, name), signal)).backups.length === 0)
        await pause(200, signal);
}

/** Resolves when the destination has a base backup, and the WAL that was written during it. */
export async function untilRestorable(
  place: ReturnType<typeof openDestination>,
  signal: AbortSignal,
): Promise<void> {
  const mayRestore = () =>
    planRestore(place, null, signal).then(
      ({ stop }) => stop.lsn !== 0,
      () => false,
    );
  while (!(await mayRestore())) await pause(200, signal);
}

/**
 * Resolves when the table is restored. `at` and `until` bound its absence, in CLOCK_MONOTONIC milliseconds.
 */
export async function dropAndRestore({
  world,
  topology,
  reportProgress,
  signal,
}: {
  readonly world: World;
  readonly topology: Topology;
  readonly reportProgress: (text: string) => void;
  readonly signal: AbortSignal;
}): Promise<{ readonly at: number; readonly until: number }> {
  const [store] = topology.dataStores;
  const [place] = store?.archive?.places ?? [];
  const [region] = world.layout.regions;
  if (!store || !place || !region) throw new Error("this lab has no archive to restore the table from");
  reportProgress("waiting for the first base backup in the archive");
  await untilRestorable(openDestination(place, store.name), signal);
  await using client = await openSession(world.databaseUrl(region.ports.edgeTcp, region.host));
  const at = monotonicNow();

  // The lock prevents writes between the recovery target and the drop.
  await client.query(`begin; lock table ${table} in access exclusive mode`);
  const { rows } = await client.query<{ now: Date }>("select clock_timestamp() as now, pg_sleep(0.01)");
  const to = rows[0]?.now.toISOString() ?? "";
  await client.query(`drop table ${table} cascade; commit`);

  reportProgress(`the table ${table} was dropped at ${to}, and every standby has dropped it too`);
  const run = (args: readonly string[]) => runRestore(world.layout, args, reportProgress, signal);
  await run(["--to", to]);
  await run(["--table", table]);
  const until = monotonicNow();
  await run(["--end"]);
  return { at, until };
}

/** The data directory of the copy that `runRestore` starts. */
export function restoredCopyOf({ root }: Pick<LabLayout, "root">): string {
  return join(root, "restored", dataStoreName, "data");
}

/** Runs `holdfast restore`, and rejects if it fails. */
export async function runRestore(
  { topologyFile, secretsDir, root }: LabLayout,
  args: readonly string[],
  reportProgress: (text: string) => void,
  signal: AbortSignal,
): Promise<void> {
  reportProgress(`holdfast restore ${args.join(" ")}`);
  const paths = ["--topology", topologyFile, "--secrets-dir", secretsDir, "--folder", join(root, "restored")];
  const child = spawn(process.execPath, [programFile("src/cli/cli.ts"), "restore", ...args, ...paths], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, NODE_NO_WARNINGS: "1" },
    signal,
  });
  let last = "";
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding("utf8").on("data", (text: string) => {
      for (const line of text.split("\n").filter(Boolean)) reportProgress(`  ${line}`);
      last = text;
    });
  const [code] = await once(child, "close");
  if (code !== 0) throw new Error(`holdfast restore ${args.join(" ")} failed: ${last}`);
}
