/**
 * `npm run bench -- restart`: how long writes pause while all members of a data store restart, one after the other.
 *
 *     npm run bench -- restart --rounds 3 --profile balanced --json FILE
 *
 * Needs Linux, root, and what `holdfast test lab` needs. A client in the primary's region writes a row every 5 ms while the standbys
 * restart and the primary hands over, and then while the primary only hands over. For each round: the longest pauses, and in which
 * step of the restart they were. Exits 1 if a pause during a restart exceeds 1 s.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "pg";
import type { ProfileName } from "../src/core/model/profile.ts";
import { untilRedundant } from "../src/lab/drill.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  rounds: { type: "string", default: "3" },
  profile: { type: "string", default: "balanced" },
  json: { type: "string" },
});
const rounds = numberFlag("rounds", values.rounds);
const dataStore = "orders-db";
const targetMs = 1000;

const { lab, signal } = await startBenchLab(values.profile as ProfileName, 0);
const { observer, world } = lab;

/** The request as last seen, such as `pg-west restarts; 1 of 3 done`. */
const stepOf = (id: string) => observer.seen.requests.get(id)?.detail ?? "";

interface Gap {
  readonly ms: number;
  readonly step: string;
}

/** Writes until `isOver`; resolves with the longest times between two confirmed rows. */
async function write(id: string, isOver: () => boolean): Promise<readonly Gap[]> {
  const region = primaryRegionOf(lab);
  const gaps: Gap[] = [];
  let client: Client | null = null;
  let last = performance.now();
  let step = "";
  while (!isOver()) {
    try {
      if (client === null) {
        client = new Client({
          connectionString: world.databaseUrl(region.ports.edgeTcp, region.host),
          connectionTimeoutMillis: 10_000,
        });
        client.on("error", () => undefined);
        await client.connect();
      }
      await client.query("insert into restarts default values");
      gaps.push({
        ms: Math.round(performance.now() - last),
        step: step === stepOf(id) ? step : `${step} -> ${stepOf(id)}`,
      });
      last = performance.now();
      step = stepOf(id);
    } catch {
      void client?.end().catch(() => undefined);
      client = null;
    }
    await pause(5);
  }
  await client?.end();
  return gaps.toSorted((a, b) => b.ms - a.ms).slice(0, 3);
}

async function measure(kind: "restart" | "switchover"): Promise<readonly Gap[]> {
  const id = `${kind}-${randomUUID().slice(0, 8)}`;
  const from = primaryRegionOf(lab).name;
  const other = world.layout.regions.find(({ name, member }) => member && name !== from)?.name ?? null;
  let isDone = false;
  const written = write(id, () => isDone);
  await pause(2000);
  const toRegion = kind === "switchover" ? other : null;
  const ifEpoch = observer.seen.leases.get(dataStore)?.epoch ?? 0;
  const asked = { id, kind, dataStore, toRegion, ifEpoch };
  await observer.submit({ ...asked, by: "bench", why: "bench:restart", at: Date.now() });
  const isOver = () => !["pending", "running"].includes(observer.seen.requests.get(id)?.status ?? "pending");
  await observer.until(`the ${kind}`, 120_000, isOver, signal);
  await pause(1000);
  isDone = true;
  const gaps = await written;
  const answer = observer.seen.requests.get(id);
  if (answer?.status !== "succeeded") throw new Error(`${answer?.status}: ${answer?.detail}`);
  await untilRedundant(observer, lab.topology, 60_000, signal);
  return gaps;
}

try {
  const region = primaryRegionOf(lab);
  const first = new Client({ connectionString: world.databaseUrl(region.ports.edgeTcp, region.host) });
  await first.connect();
  await first.query("create table restarts (id serial primary key)");
  await first.end();
  const longest = { restart: [] as number[], switchover: [] as number[] };
  for (let round = 1; round <= rounds; round++)
    for (const kind of ["restart", "switchover"] as const) {
      const gaps = await measure(kind);
      for (const { ms, step } of gaps) console.log(`round ${round}, ${kind}: ${ms} ms  ${step}`);
      longest[kind].push(gaps[0]?.ms ?? Number.NaN);
    }
  for (const [kind, each] of Object.entries(longest))
    console.log(`${kind.padEnd(10)} median ${median(each)} ms, each ${each.join(", ")} ms`);
  writeResults(values.json, { rounds, ...longest });
  process.exitCode = Math.max(...longest.restart) <= targetMs ? 0 : 1;
} finally {
  await lab.close();
}
process.exit();
