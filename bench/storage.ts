/**
 * `npm run bench -- storage`: how long writes pause when the primary's volume hangs, and that a short freeze moves nothing.
 *
 *     npm run bench -- storage --phases freeze,hang --disk member --json FILE
 *
 * Needs Linux, root, and what `holdfast test lab` needs. Holdfast runs with all defaults. Clients write through the edge of each region, and one
 * directly through the gate of the first primary. With `--disk region` the agent's
 * state, the edge's state and etcd are on the volume too. Exits 1 if an acknowledged row is lost, if an old primary acknowledges a write, if
 * the hang pauses writes for over 15 s, or if the freeze moves the primary.
 */
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { untilRedundant } from "../src/lab/drill.ts";
import type { RegionLayout } from "../src/lab/layout.ts";
import { breakDisk } from "../src/lab/net/disk.ts";
import { runSql } from "./partial-parts/cases.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { writeResults } from "./parts/results.ts";
import { connect, Writers } from "./storage-parts/writers.ts";

const values = benchFlags(import.meta.url, {
  phases: { type: "string", default: "freeze,hang" },
  disk: { type: "string", default: "member" },
  json: { type: "string" },
});
const targetMs = 15_000;
const hangMs = 25_000;
const phases = { freeze: () => freeze(3000), hang: () => freeze(hangMs) };
const chosen = values.phases.split(",") as (keyof typeof phases)[];
if (!chosen.every((name) => Object.hasOwn(phases, name)))
  refuse(`--phases takes: ${Object.keys(phases).join(", ")}`);
if (!["member", "region"].includes(values.disk)) refuse("--disk takes member or region");

const disks = { of: values.disk === "region" ? "regions" : "members", canBeSlow: false } as const;
const { lab, signal } = await startBenchLab("fitted", 0, undefined, disks);
const { observer, world } = lab;
const { regions } = world.layout;
const edgeUrl = ({ ports, host }: RegionLayout) => world.databaseUrl(ports.edgeTcp, host);
const epochNow = () => observer.seen.leases.get("orders-db")?.epoch ?? 0;

async function freeze(forMs: number): Promise<void> {
  const { dir, member } = primaryRegionOf(lab);
  const volume = disks.of === "regions" ? dir : dirname(member?.dataDir ?? "");
  const broken = breakDisk(volume, { kind: "disk-hang" }, forMs);
  try {
    await pause(forMs, undefined, { signal });
  } finally {
    await broken.end(AbortSignal.timeout(10_000));
  }
}

try {
  await runSql(lab, "create table ticks (id int primary key)");
  const first = primaryRegionOf(lab);
  const writers = new Writers({
    ...Object.fromEntries(regions.map((region) => [region.name, edgeUrl(region)])),
    gate: world.databaseUrl(first.ports.gate, first.host),
  });
  const results = [];
  for (const phase of chosen) {
    await pause(3000, undefined, { signal });
    const [from, epoch] = [performance.now(), epochNow()];
    await phases[phase]();
    await pause(3000, undefined, { signal });
    const gapsMs = Object.fromEntries(regions.map(({ name }) => [name, writers.longestGapMs(name, from)]));
    const moves = epochNow() - epoch;
    const gapMs = Math.max(...Object.values(gapsMs));
    const isMet = phase === "hang" ? moves === 1 && gapMs <= targetMs : moves === 0;
    results.push({ phase, moves, gapsMs, isMet });
    console.log(
      `${phase.padEnd(12)} ${moves} moves, longest pause in ms ${JSON.stringify(gapsMs)}${isMet ? "" : "  MISSED"}`,
    );
    await untilRedundant(observer, lab.topology, 120_000, signal);
  }
  await writers.stop();
  const client = await connect(edgeUrl(primaryRegionOf(lab)));
  const lost = await writers.lost(client);
  await client.end();
  const { fromOldPrimary, late, acknowledged } = writers;
  console.log(
    `${acknowledged.length} rows acknowledged, ${lost} lost, ${fromOldPrimary} by an old primary, ${late} arrived late; all standbys stream`,
  );
  for (const { because } of observer.seen.incidents.values()) console.log(`incident: ${because}`);
  writeResults(values.json, { results, acknowledged: acknowledged.length, lost, fromOldPrimary, late });
  process.exitCode = lost + fromOldPrimary === 0 && results.every(({ isMet }) => isMet) ? 0 : 1;
} finally {
  await lab.close();
}
process.exit();
