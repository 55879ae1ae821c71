/**
 * `npm run bench -- drain`: a region is drained under load, taken out for maintenance, restarted, and brought back.
 *
 *     npm run bench -- drain [--store etcd] [--profile fast] [--json FILE]
 *
 * Each step targets the region of the primary. Exits 1 when any request failed, when an acknowledged order is lost or duplicated, when
 * the drained region answered a request, or when writes paused for a second or longer.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { digest } from "../src/adapters/adapters.ts";
import { compileTopology } from "../src/core/config/spec.ts";
import { monotonicNow } from "../src/host/monotonic.ts";
import { layOut } from "../src/lab/layout.ts";
import { startLoad } from "../src/lab/load/load.ts";
import { type EventWindow, judgeRun } from "../src/lab/oracle/oracle.ts";
import { readOrders } from "../src/lab/oracle/rows.ts";
import { prepareDirectories } from "../src/lab/world.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";
import { thisCheckout } from "./upgrade-parts/checkout.ts";
import { MixedSystem } from "./upgrade-parts/system.ts";

const values = benchFlags(import.meta.url, {
  store: { type: "string", default: "embedded" },
  profile: { type: "string", default: "balanced" },
  json: { type: "string" },
});
const { store, profile } = values;
if (store !== "embedded" && store !== "etcd") refuse(`--store is embedded or etcd, not ${store}`);
if (profile !== "fast" && profile !== "balanced") refuse(`--profile is fast or balanced, not ${profile}`);

const targetMs = 1000;
const restMs = 3000;
const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => stopping.abort(new Error(`ended by ${signal}`)));

const root = mkdtempSync(join(tmpdir(), "hf-drain-"));
const layout = await layOut({ root, profile, witness: false, store, rtoMs: 30_000 });
prepareDirectories(layout);
const compiled = compileTopology(
  { text: layout.topologyText, file: layout.topologyFile, baseDir: "/" },
  digest,
);
if (compiled.kind === "invalid") throw new Error("the lab's own topology is not valid");
const system = new MixedSystem(layout, compiled.topology, stopping.signal);
const version = thisCheckout();
const windows: EventWindow[] = [];
const problems: string[] = [];

try {
  await system.start(version);
  await run("warm", () => pause(5000, undefined, { signal: stopping.signal }));
  await run("drain", async (run) => {
    const region = system.primary;
    await pause(restMs, undefined, { signal: stopping.signal });
    await step("drain", "drain", region.name, "--reason", run);
    const shut = { from: monotonicNow(), until: 0 };
    await pause(restMs, undefined, { signal: stopping.signal });
    shut.until = monotonicNow();
    await step("undrain", "undrain", region.name);
    await pause(restMs, undefined, { signal: stopping.signal });
    await step("begin", "maintenance", region.name, "--begin", "--reason", run, "--grace", "5s");
    // Commits wait for no copy there until the end of the maintenance, which waits for what has to be back.
    await system.restart(region, version);
    await step("end", "maintenance", region.name, "--end");
    await pause(restMs, undefined, { signal: stopping.signal });
    return { region: region.name, ...shut };
  });
} catch (error) {
  problems.push((error as Error).message);
} finally {
  await system.close();
  rmSync(root, { recursive: true, force: true });
}
for (const problem of problems) console.log(`✗ ${problem}`);
process.exitCode = stopping.signal.aborted ? 130 : problems.length > 0 ? 1 : 0;

async function step(name: string, command: string, ...args: readonly string[]): Promise<void> {
  const at = monotonicNow();
  const { code, output } = await system.askWith(version, command, ...args);
  windows.push({ name, at, until: monotonicNow() });
  console.log(output);
  if (code !== 0) throw new Error(`${command} ${args.join(" ")} ended with ${code}`);
}

type Shut = { readonly region: string; readonly from: number; readonly until: number };

/** `work` may name a region that answers nobody for a time. */
async function run(name: string, work: (run: string) => Promise<Shut | undefined>): Promise<void> {
  await using load = startLoad({
    run: name,
    places: system.placesOf(),
    ordersPerSecond: 20,
    readsPerSecond: 40,
    recordFile: join(root, `${name}.json`),
  });
  const shut = await work(name);
  const history = await load.stop();
  if (shut === undefined) return;
  const stored = await readOrders(system.databaseUrl(system.primary.ports.postgres), name);
  const findings = judgeRun(history, stored, windows);
  const { requests, violations } = findings;
  const answered = history.requests.filter(
    ({ region, lastTryAt }) => region === shut.region && shut.from < lastTryAt && lastTryAt < shut.until,
  ).length;
  const steps = findings.windows.map(({ name, writeGapMs, safeFailed, unsafeFailed }) => ({
    step: name,
    "longest time without a write, ms": Math.round(writeGapMs),
    "requests failed": safeFailed + unsafeFailed,
  }));
  console.table(steps);
  console.log(
    `${requests.total} requests, ${requests.safeFailed + requests.unsafeFailed} failed; ${answered} answered by ${shut.region} while it was drained`,
  );
  if (requests.safeFailed + requests.unsafeFailed > 0)
    problems.push(`requests failed: ${JSON.stringify(requests.failures)}`);
  if (answered > 0) problems.push(`${shut.region} answered ${answered} requests while it was drained`);
  for (const violation of violations) problems.push(JSON.stringify(violation));
  problems.push(...findings.problems);
  if (findings.windows.some(({ writeGapMs }) => targetMs <= writeGapMs))
    problems.push(`writes paused for ${targetMs} ms or longer`);
  writeResults(values.json, { store, profile, requests, answered, steps, problems });
}
