/**
 * `npm run bench -- upgrade`: an installation of another version is upgraded to this one under load, one region after the other, and
 * back.
 *
 *     npm run bench -- upgrade --from v0.1.0 [--store etcd] [--profile balanced] [--rpo SECONDS] [--one-way] [--folder FOLDER]
 *
 * The new version's `holdfast upgrade` says which region is next. Then the primary's region goes through maintenance, so that the
 * older version finds records of the new one, and once more while versions are mixed. With 0.1.0 a drain must be refused instead.
 *
 * `--profile none` has a file without a lease profile, which each version fills in with its own default.
 *
 * `--rpo` selects asynchronous replication. Only the loss of a region may then lose writes, and at most that many seconds of them.
 *
 * `--one-way` loses the region of the primary when the first region is upgraded, and does not go back.
 *
 * `--from` names a commit of this repository, or a directory that holds another version with its packages. Half way back the region of
 * the primary is lost while versions are mixed. Exits 1 when an idempotent request failed, when any request failed outside of that
 * loss, when an acknowledged order is lost or duplicated, or when `holdfast status` does not show the mixed versions.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { digest } from "../../src/adapters/adapters.ts";
import { compileTopology } from "../../src/core/config/spec.ts";
import { firstVersion } from "../../src/core/model/version.ts";
import { layOut, type RegionLayout } from "../../src/lab/layout.ts";
import { startLoad } from "../../src/lab/load/load.ts";
import { judgeRun } from "../../src/lab/oracle/oracle.ts";
import { readOrders } from "../../src/lab/oracle/rows.ts";
import { prepareDirectories } from "../../src/lab/world.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { type Checkout, checkOut, thisCheckout } from "./checkout.ts";
import { sqlEveryMs, startSqlWriter } from "./sql-writer.ts";
import { MixedSystem } from "./system.ts";

const values = benchFlags(import.meta.url, {
  from: { type: "string" },
  store: { type: "string", default: "embedded" },
  profile: { type: "string", default: "balanced" },
  rpo: { type: "string", default: "0" },
  folder: { type: "string" },
  "one-way": { type: "boolean", default: false },
  json: { type: "string" },
});
const { from, store, profile } = values;
if (from === undefined) refuse("--from names the version to begin with");
if (store !== "embedded" && store !== "etcd") refuse(`--store is embedded or etcd, not ${store}`);
if (profile !== "fast" && profile !== "balanced" && profile !== "none")
  refuse(`--profile is fast, balanced or none, not ${profile}`);

const rpoMs = 1000 * numberFlag("rpo", values.rpo, 0);
const begun = performance.now();
const reportProgress = (text: string) =>
  console.log(`${((performance.now() - begun) / 1000).toFixed(1).padStart(6)} s  ${text}`);
const rates = { ordersPerSecond: 20, readsPerSecond: 40 };
const problems: string[] = [];
const steps: object[] = [];
const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => stopping.abort(new Error(`ended by ${signal}`)));

using before = checkOut(from);
const now = thisCheckout();
const root = values.folder ?? mkdtempSync(join(tmpdir(), "hf-upgrade-"));
const named = profile === "none" ? "balanced" : profile;
const laidOut = await layOut({ root, profile: named, witness: false, store, rtoMs: 30_000, rpoMs });
// Before 0.7.0, `asynchronous` has no field `strict`.
const text = laidOut.topologyText.replace(/(asynchronous:\n.*\n) *strict:.*\n/, "$1");
const layout = {
  ...laidOut,
  topologyText: profile === "none" ? text.replace(/^ *leaseProfile:.*\n/m, "") : text,
};
if (profile === "none" && layout.topologyText === text) throw new Error("the lab's file has no leaseProfile");
prepareDirectories(layout);
const compiled = compileTopology(
  { text: layout.topologyText, file: layout.topologyFile, baseDir: "/" },
  digest,
);
if (compiled.kind === "invalid") throw new Error("the lab's own topology is not valid");
const system = new MixedSystem(layout, compiled.topology, stopping.signal);
const [first, second, third] = layout.regions as [RegionLayout, RegionLayout, RegionLayout];

try {
  reportProgress(`three regions of ${before.version} start in ${root}, with ${store}`);
  await system.start(before);
  await warmUp();
  await underLoad("first", async () => {
    await bring(await nextRegion(), now);
    await expectMixed(true);
  });
  if (values["one-way"]) await lose();
  await underLoad("upgrade", async () => {
    await bring(await nextRegion(), now);
    const leading = system.primary;
    const last = await nextRegion();
    if (last !== leading && system.versionOf(leading) !== now)
      problems.push(`${last.name} is to be upgraded last, but ${leading.name} leads`);
    await bring(last, now);
    await expectMixed(false);
    await maintain();
  });
  if (!values["one-way"]) {
    await underLoad("back", async () => {
      await bring(second, before);
      await expectMixed(true);
      if (before.version !== firstVersion) return await maintain();
      await expectCode(5, "drain", third.name, "--reason", "bench:upgrade");
    });
    await lose();
    await underLoad("end", async () => {
      await bring(third, before);
      await bring(first, before);
    });
  }
  if (system.restarts.length > 0) problems.push(`ended unasked: ${system.restarts.join(", ")}`);
} catch (error) {
  problems.push((error as Error).message);
} finally {
  await system.close();
  if (values.folder === undefined) rmSync(root, { recursive: true, force: true });
}
for (const problem of problems) console.log(`✗ ${problem}`);
if (problems.length === 0)
  console.log(
    `✓ ${before.version} to ${now.version}${values["one-way"] ? "" : " and back"}: nothing failed, nothing is lost${rpoMs > 0 ? " beyond the RPO" : ""}`,
  );
writeResults(values.json, { from: before.version, to: now.version, store, rpoMs, steps, problems });
process.exitCode = stopping.signal.aborted ? 130 : problems.length > 0 ? 1 : 0;

/** Loses a region while versions are mixed. */
async function lose(): Promise<void> {
  const work = async () => {
    const lost = system.primary;
    reportProgress(`the region of the primary is lost: ${lost.name}`);
    await system.killAndReturn(lost);
    reportProgress(`${lost.name} is back`);
  };
  await underLoad("loss", work, true);
}

async function bring(region: RegionLayout, version: Checkout): Promise<void> {
  await system.replace(region, version);
  reportProgress(`${region.name} is on ${version.version}; ${system.primary.name} leads`);
}

/** The next region, according to the new version's command. */
async function nextRegion(): Promise<RegionLayout> {
  const { code, output } = await system.askWith(now, "upgrade", "--wait", "--json", "--to", now.version);
  const found = layout.regions.find(({ name }) => output.includes(`"next": "${name}"`));
  if (code !== 0 || !found) throw new Error(`holdfast upgrade names no region: ${output}`);
  return found;
}

async function maintain(): Promise<void> {
  const { name } = system.primary;
  await expectCode(0, "maintenance", name, "--begin", "--reason", "upgrade", "--grace", "1s");
  if (system.primary.name === name) problems.push(`${name} is in maintenance, and still has the primary`);
  await expectCode(0, "maintenance", name, "--end");
  await system.untilRedundant();
  if (system.primary.name !== name) problems.push(`the primary has not returned to ${name}`);
}

async function expectCode(expected: number, command: string, ...args: readonly string[]): Promise<void> {
  const { code, output } = await system.askWith(now, command, ...args);
  reportProgress(`  ${output}`);
  if (code !== expected) problems.push(`${command} ends with ${code} instead of ${expected}: ${output}`);
}

/**
 * Each region's agent is queried with the CLI of its own version; the first version knows nothing of others.
 */
async function expectMixed(isMixed: boolean): Promise<void> {
  // Agents check the versions of their local processes every five seconds.
  await pause(7000, undefined, { signal: stopping.signal });
  for (const region of layout.regions) {
    const { code, output } = await system.ask(region, "status");
    if (code !== 0) problems.push(`status in ${region.name} ends with ${code}: ${output}`);
    const reported = output.split("\n").find((line) => line.includes("not finished"));
    if (reported) reportProgress(`  ${region.name}: ${reported.trim()}`);
    const isNew = system.versionOf(region) === now;
    if (isNew && (reported !== undefined) !== isMixed)
      problems.push(`status in ${region.name} ${isMixed ? "does not show" : "shows"} a half-done upgrade`);
  }
}

/** The first requests of a freshly started service take longer than an edge allows. */
async function warmUp(): Promise<void> {
  await using load = startLoad({
    ...rates,
    run: "warm",
    places: system.placesOf(),
    recordFile: join(root, "warm.json"),
  });
  await pause(5000, undefined, { signal: stopping.signal });
  await load.stop();
}

/** `isLoss`: non-idempotent requests may fail, and writes within the RPO may be lost. */
async function underLoad(run: string, work: () => Promise<void>, isLoss = false): Promise<void> {
  const recordFile = join(root, `${run}.json`);
  await using load = startLoad({
    run,
    places: system.placesOf(),
    ...rates,
    recordFile,
  });
  const writer = startSqlWriter(
    run,
    layout.regions.map(({ ports }) => system.databaseUrl(ports.edgeTcp)),
  );
  await work();
  const direct = system.databaseUrl(system.primary.ports.postgres);
  const sql = await writer.stop(direct);
  reportProgress(
    `${run}: ${sql.acknowledged} rows over SQL, longest wait ${Math.round(sql.longestWaitMs)} ms, sent again: ${JSON.stringify(sql.repeated)}`,
  );
  const lostMaxMs = isLoss ? rpoMs : 0;
  if (lostMaxMs < sql.lost * sqlEveryMs)
    problems.push(`${run}: ${sql.lost} rows were acknowledged and are not there`);
  const history = await load.stop();
  const stored = await readOrders(direct, run);
  const { requests, lost, orders, violations, problems: void_ } = judgeRun(history, stored, []);
  const { total, safeFailed, unsafeFailed, held, longestWaitMs, failures } = requests;
  reportProgress(
    `${run}: ${total} requests, ${safeFailed + unsafeFailed} failed, ${held} held, longest wait ${Math.round(longestWaitMs)} ms; ${JSON.stringify(orders)}, lost ${JSON.stringify(lost)}`,
  );
  steps.push({ run, sql, requests, orders, lost });
  if (safeFailed > 0 || (unsafeFailed > 0 && !isLoss))
    problems.push(`${run}: ${safeFailed} and ${unsafeFailed} failed: ${JSON.stringify(failures)}`);
  const isWithinRpo = 0 < lostMaxMs && orders.lostAgeMs <= lostMaxMs;
  for (const violation of violations)
    if (violation.kind !== "lost" || !isWithinRpo) problems.push(`${run}: ${JSON.stringify(violation)}`);
  for (const why of void_) problems.push(`${run} is inconclusive: ${why}`);
}
