/**
 * `npm run bench -- forecast`: what `holdfast readiness` predicts for ten drills, and what clients then observe.
 *
 *     npm run bench -- forecast [--profile fast] [--json FILE]
 *
 * Three regions under a constant load. First 45 s without a fault and one failure of each kind, from which the forecasts are made;
 * then ten drills. A forecast of a pause counts as right within 20 %, and "writes continue" if no write waits for 300 ms. The same
 * holds for the requests a second that are left to the other regions. Exits 1 when fewer than nine of ten are right.
 */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { digest } from "../src/adapters/adapters.ts";
import { AgentClient } from "../src/adapters/client.ts";
import { compileTopology } from "../src/core/config/spec.ts";
import type { Forecast } from "../src/core/model/review/readiness.ts";
import { version } from "../src/core/model/version.ts";
import { monotonicNow } from "../src/host/monotonic.ts";
import { readToken } from "../src/host/token.ts";
import { startDemo } from "../src/lab/demo.ts";
import type { FaultName } from "../src/lab/faults.ts";
import { type EventWindow, judgeRun } from "../src/lab/oracle/oracle.ts";
import { readOrders } from "../src/lab/oracle/rows.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  profile: { type: "string", default: "fast" },
  json: { type: "string" },
});
const { profile } = values;
if (profile !== "fast" && profile !== "balanced") refuse(`--profile is fast or balanced, not ${profile}`);

type Place = "primary" | "standby";
type Drill = readonly [fault: FaultName, at: Place, forecast: string];
const lesson: readonly FaultName[] = ["region-kill", "primary-crash", "switchover"];
const drills: readonly Drill[] = [
  ["region-kill", "primary", "region"],
  ["region-freeze", "primary", "region"],
  ["region-kill", "primary", "region"],
  ["primary-crash", "primary", "crash"],
  ["switchover", "primary", "switchover"],
  ["region-kill", "standby", "region"],
  ["region-freeze", "standby", "region"],
  ["primary-crash", "standby", "region"],
  ["store-loss", "primary", "control-store"],
  ["agent-kill", "standby", "region"],
];
const rates = { orders: 40, reads: 60 };
const rightMin = 9;
const noticedMs = 300;
const tolerance = 0.2;
/** Agents count what lasts for three spans of ten seconds. */
const ordinaryMs = 45_000;
const settleMs = 12_000;
const storeLossMs = 10_000;

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => stopping.abort(new Error(`ended by ${signal}`)));

const demo = await startDemo({
  ...{ profile, witness: false, store: "embedded", rtoMs: 30_000, rpoMs: 0, folder: null, stateFile: null },
  ...{ withLoad: true, rates, version, signal: stopping.signal, say: () => undefined },
  compile(text, file) {
    const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
    if (compiled.kind === "valid") return compiled.topology;
    throw new Error("the lab's own topology is not valid");
  },
});
const { topology, observer, control, world, load } = demo;
const store = topology.dataStores[0];
if (!store || !load) throw new Error("the lab has no data store or no load");
const leader = () => observer.seen.leases.get(store.name)?.holder ?? "";
const regionOf = (isPrimary: boolean) =>
  store.members.find(({ name }) => (name === leader()) === isPrimary)?.region ?? "";

async function play(
  fault: FaultName,
  region: string,
): Promise<{ readonly at: number; readonly until: number }> {
  const at = monotonicNow();
  const begun = control.begin(fault, region, fault === "store-loss" ? storeLossMs : null);
  if (typeof begun === "string") throw new Error(begun);
  while (control.get(begun.id)?.status === "running")
    await pause(100, undefined, { signal: stopping.signal });
  const ended = control.get(begun.id);
  if (ended?.status !== "succeeded") throw new Error(`${fault} in ${region}: ${ended?.detail}`);
  return { at, until: monotonicNow() };
}

const client = new AgentClient({
  address: { host: "127.0.0.1", port: world.layout.regions.at(-1)?.ports.agent ?? 0 },
  token: readToken(join(world.layout.secretsDir, "token")) ?? "",
  timeoutMs: 10_000,
});

const played: (EventWindow & { readonly region: string; readonly forecast: Forecast | undefined })[] = [];
try {
  await pause(ordinaryMs, undefined, { signal: stopping.signal });
  for (const fault of lesson) {
    console.log(`first ${fault}`);
    await play(fault, regionOf(true));
  }
  for (const [fault, at, about] of drills) {
    await pause(settleMs, undefined, { signal: stopping.signal });
    const region = regionOf(at === "primary");
    const { forecasts } = await client.readiness();
    const key =
      about === "region" ? `region/${region}` : about === "control-store" ? about : `${about}/${store.name}`;
    const forecast = forecasts.find((one) => one.key === key);
    console.log(`${fault} in ${region}: ${forecast?.text}`);
    played.push({ name: `${fault} at ${at}`, ...(await play(fault, region)), region, forecast });
  }
  const history = await load.stop();
  const port = world.layout.regions.find(({ member }) => member?.name === leader())?.ports.postgres ?? 0;
  const { windows, violations, problems } = judgeRun(
    history,
    await readOrders(world.databaseUrl(port), "demo"),
    played,
  );
  const rows = played.map(({ name, at, region, forecast }, index) => {
    const pauseMs = forecast?.pauseMs ?? null;
    const measuredMs = Math.round(windows[index]?.writeGapMs ?? 0);
    const isLost = /^region-(kill|freeze)/.test(name);
    // When all clients have found another edge, and before the region is back.
    const [from, until] = [at + 3000, at + 8000];
    const answered = history.requests.filter(
      (one) => one.failure === "" && one.region !== region && from <= one.doneAt && one.doneAt < until,
    );
    const loadRps = isLost ? (forecast?.loadRps ?? null) : null;
    const measuredRps = isLost ? answered.length / 5 : null;
    const isNear = (told: number, is: number) => Math.abs(is - told) <= tolerance * told;
    const isRight =
      pauseMs !== null &&
      (pauseMs === 0 ? measuredMs < noticedMs : isNear(pauseMs, measuredMs)) &&
      (measuredRps === null || (loadRps !== null && isNear(loadRps, measuredRps)));
    return {
      drill: name,
      "pause told, ms": pauseMs === null ? null : Math.round(pauseMs),
      "pause, ms": measuredMs,
      "load told, 1/s": loadRps,
      "load, 1/s": measuredRps,
      right: isRight,
    };
  });
  const right = rows.filter((row) => row.right).length;
  console.table(rows);
  for (const problem of [...violations.map((one) => JSON.stringify(one)), ...problems])
    console.log(`✗ ${problem}`);
  console.log(`${right} of ${rows.length} forecasts were right (target ${rightMin})`);
  writeResults(values.json, { profile, rates, rows, violations, problems });
  if (right < rightMin || violations.length > 0) process.exitCode = 1;
} finally {
  await client.close();
  await demo.close();
}
