/**
 * `npm run bench -- services`: what thousands of services in a hundred regions cost an agent, and a failover.
 *
 *     npm run bench -- services --services 2000 --regions 100 --store etcd --runs 3 --json FILE
 *
 * Three regions are run by the commands of the guide; the others serve without an agent. Each service runs in one of the three and in
 * one of the others, with health paths of its own that loopback answers. An agent's share of a core is measured while idle, `--settle`
 * seconds after the start: the first check of 4,000 endpoints takes about twenty seconds. Then the region of the primary is killed and
 * comes back, `--runs` times, while a client writes a row every 100 ms. The same is done with one service in the three regions alone.
 * Exits 1 when an agent takes more than 10 % of a core, or an acknowledged row is lost.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { digest } from "../src/adapters/adapters.ts";
import { compileTopology } from "../src/core/config/spec.ts";
import { layOut } from "../src/lab/layout.ts";
import { prepareDirectories } from "../src/lab/world.ts";
import { benchFlags, numberFlag, refuse } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { processorSeconds } from "./parts/processor.ts";
import { writeResults } from "./parts/results.ts";
import { Crowd } from "./services-parts/crowd.ts";
import { thisCheckout } from "./upgrade-parts/checkout.ts";
import { startSqlWriter } from "./upgrade-parts/sql-writer.ts";
import { MixedSystem } from "./upgrade-parts/system.ts";

const values = benchFlags(import.meta.url, {
  services: { type: "string", default: "2000" },
  regions: { type: "string", default: "100" },
  store: { type: "string", default: "embedded" },
  profile: { type: "string", default: "balanced" },
  runs: { type: "string", default: "3" },
  seconds: { type: "string", default: "30" },
  settle: { type: "string", default: "45" },
  json: { type: "string" },
});
const { store, profile } = values;
if (store !== "embedded" && store !== "etcd") refuse(`--store is embedded or etcd, not ${store}`);
if (profile !== "fast" && profile !== "balanced") refuse(`--profile is fast or balanced, not ${profile}`);
const runs = numberFlag("runs", values.runs);
const seconds = numberFlag("seconds", values.seconds);
const settleMs = 1000 * numberFlag("settle", values.settle);
const crowded = {
  services: numberFlag("services", values.services),
  regions: numberFlag("regions", values.regions, 4),
};

/** Until the services of the region that came back are in the table again. */
const betweenMs = 20_000;

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => stopping.abort(new Error(`ended by ${signal}`)));
const wait = (ms: number) => pause(ms, undefined, { signal: stopping.signal });

interface Row {
  readonly services: number;
  readonly regions: number;
  /** Of the agent that takes most. */
  readonly "agent, core %": number;
  readonly "no write for, s": number;
  readonly "longest, s": number;
  readonly lost: number;
}

const rows: Row[] = [];
try {
  for (const size of [{ services: 1, regions: 3 }, crowded]) rows.push(await measure(size));
} catch (error) {
  if (!stopping.signal.aborted) throw error;
  console.error((stopping.signal.reason as Error).message);
  process.exit(130);
}
console.table(rows);
writeResults(values.json, { store, profile, runs, seconds, rows });
const isBad = (row: Row) => row["agent, core %"] > 10 || row.lost > 0;
process.exitCode = rows.some(isBad) ? 1 : 0;

async function measure({ services, regions }: { services: number; regions: number }): Promise<Row> {
  const root = mkdtempSync(join(tmpdir(), "hf-services-"));
  const plain = await layOut({
    root,
    profile: profile as "balanced",
    witness: false,
    store: store as "etcd",
    rtoMs: 30_000,
  });
  const crowd = await Crowd.create(plain.regions);
  // The lab has a service of its own.
  const more = crowd.documents(services - 1, regions - plain.regions.length);
  const layout = { ...plain, topologyText: `${plain.topologyText}${more}` };
  prepareDirectories(layout);
  const file = { text: layout.topologyText, file: layout.topologyFile, baseDir: "/" };
  const compiled = compileTopology(file, digest);
  if (compiled.kind === "invalid") throw new Error(compiled.problems[0]?.message);
  const system = new MixedSystem(layout, compiled.topology, stopping.signal);
  const say = (text: string) => console.error(`${services} services, ${regions} regions: ${text}`);
  try {
    await system.start(thisCheckout());
    await wait(settleMs);
    const shares = await agentShares(system);
    say(`agents take ${shares.map((share) => `${share.toFixed(1)} %`).join(", ")} of a core`);
    const gaps: number[] = [];
    let lost = 0;
    for (let run = 1; run <= runs; run++) {
      const { name } = system.primary;
      const others = layout.regions.filter((region) => region.name !== name);
      const writer = startSqlWriter(
        `run${run}`,
        others.map(({ ports }) => system.databaseUrl(ports.edgeTcp)),
      );
      await wait(3000);
      crowd.close(name);
      await system.killAndReturn(system.primary);
      const written = await writer.stop(system.databaseUrl(system.primary.ports.postgres));
      await crowd.open(name);
      gaps.push(written.longestWaitMs / 1000);
      lost += written.lost;
      say(
        `${name} was killed: no write for ${(written.longestWaitMs / 1000).toFixed(2)} s, ${written.lost} lost`,
      );
      if (run < runs) await wait(betweenMs);
    }
    return {
      services,
      regions,
      "agent, core %": Number(Math.max(...shares).toFixed(1)),
      "no write for, s": Number(median(gaps).toFixed(2)),
      "longest, s": Number(Math.max(...gaps).toFixed(2)),
      lost,
    };
  } finally {
    await system.close();
    crowd.end();
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function agentShares(system: MixedSystem): Promise<readonly number[]> {
  const agents = system.layout.regions.map((region) => system.pidOf(region, "agent"));
  const before = agents.map(processorSeconds);
  await wait(seconds * 1000);
  return agents.map((pid, index) => (100 * (processorSeconds(pid) - (before[index] as number))) / seconds);
}
