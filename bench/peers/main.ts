/**
 * `npm run bench -- peers`: Holdfast compared with Patroni and pg_auto_failover, in the same lab, with the same clients and faults.
 *
 *     sudo npm run bench -- peers --runs 5 [--systems a,b] [--faults a,b] [--distance MS] [--for 60m] [--json FILE] [--with FILE,...]
 *         [--evidence FOLDER] [--busy [--rate 200]]
 *
 * `holdfast-synchronous`, `holdfast-zones` and `holdfast-two-regions` are the layouts of `holdfast init`. `--faults host-blackhole`
 * takes only the primary's host, for the last two; `holdfast-two-regions` survives the loss of its region only with an operator.
 *
 * `--busy` sends 200 requests a second, or `--rate`, keeps 300 pooled SQL sessions, and also reports the time until latency is normal.
 *
 * Every run starts a new system, breaks the region of its primary once, and removes all of it; a round of all is more than an hour.
 * Rounds alternate between systems, so that a busy minute of the machine does not fall on one of them. It needs what
 * `holdfast test lab` needs, and the Debian packages of the peers. `--with` merges the runs of earlier files: each system and fault is
 * run until it has `--runs` of them, so that an interrupted series resumes; `--runs 0` only merges. `--evidence` keeps all responses
 * of a run, and its logs. Exits 1 when a target is missed or a run failed, 4 when something is not installed.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { parseDuration } from "../../src/core/config/decoding/units.ts";
import { version } from "../../src/core/model/version.ts";
import { describeMachine } from "../../src/lab/report/report.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { busySite } from "./busy.ts";
import { type FaultName, faultTexts, isFault } from "./faults.ts";
import type { Figures } from "./figures.ts";
import { measure } from "./measure.ts";
import { type Report, textOf } from "./report.ts";
import { versions, whatPeersMiss } from "./requirements.ts";
import { judgeTargets, summarize } from "./summary.ts";
import { systems } from "./systems.ts";

// With one host in each region, `host-blackhole` only repeats `region-blackhole`.
const defaultFaults = Object.keys(faultTexts).filter((name) => name !== "host-blackhole");
const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "5" },
  systems: { type: "string", default: systems.map(({ name }) => name).join(",") },
  faults: { type: "string", default: defaultFaults.join(",") },
  distance: { type: "string", default: "0" },
  json: { type: "string" },
  with: { type: "string" },
  for: { type: "string", default: "7d" },
  evidence: { type: "string" },
  busy: { type: "boolean", default: false },
  rate: { type: "string" },
  list: { type: "boolean", default: false },
});
if (values.list) {
  for (const { name, settings } of systems) console.log(`${name.padEnd(32)} ${settings}`);
  for (const [name, text] of Object.entries(faultTexts)) console.log(`${name.padEnd(32)} ${text}`);
  process.exit(0);
}
const runs = numberFlag("runs", values.runs, 0);
const roundTripMs = numberFlag("distance", values.distance, 0);
const chosen = values.systems
  .split(",")
  .map(
    (name) =>
      systems.find((system) => system.name === name.trim()) ?? refuse(`no system ${name}; see --list`),
  );
const faults = values.faults
  .split(",")
  .map((name): FaultName => (isFault(name) ? name : refuse(`no fault ${name}; see --list`)));
const forMs = parseDuration(values.for);
if (typeof forMs !== "number") refuse(`--for takes a span such as 60m, not ${values.for}`);
const { ordersPerSecond, readsPerSecond } = busySite;
const rate =
  values.rate === undefined
    ? ordersPerSecond + readsPerSecond
    : numberFlag("rate", values.rate, 2 * ordersPerSecond);
if (values.rate !== undefined && (!values.busy || values.with))
  refuse("--rate needs --busy, and excludes --with, whose runs have the default rate");
const earlier = (values.with?.split(",") ?? []).flatMap(runsOf);
const missing = runs === 0 ? [] : whatPeersMiss(chosen);
if (missing.length > 0) {
  console.error(`this benchmark cannot run here: ${missing.join("; ")}`);
  process.exit(4);
}

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => stopping.abort(new Error(`ended by ${signal}`)));
const startedAt = performance.now();
const reportProgress = (text: string) =>
  console.error(`${((performance.now() - startedAt) / 1000).toFixed(1).padStart(7)} s  ${text}`);

const evidenceFolder = values.evidence ?? null;
if (evidenceFolder !== null) mkdirSync(evidenceFolder, { recursive: true });
const compared = versions();
const all: Figures[] = [...earlier];
let failed = 0;
const isOver = () => stopping.signal.aborted || performance.now() - startedAt > forMs;
const countOf = (system: string, fault: FaultName) =>
  all.filter((figures) => figures.system === system && figures.fault === fault).length;
for (let round = 1; round <= runs; round++)
  for (const fault of faults)
    for (const system of chosen) {
      if (isOver()) break;
      if (round <= countOf(system.name, fault)) continue;
      reportProgress(`--- ${fault}, ${system.name}, round ${round} of ${runs}`);
      try {
        const figures = await measure({
          system,
          fault,
          round,
          isBusy: values.busy,
          busyReadsPerSecond: rate - ordersPerSecond,
          roundTripMs,
          evidenceFolder,
          reportProgress,
          signal: stopping.signal,
        });
        all.push(figures);
        reportProgress(lineOf(figures));
        keep();
      } catch (error) {
        if (stopping.signal.aborted) break;
        failed++;
        reportProgress(`NOT MEASURED: ${error instanceof Error ? error.message : String(error)}`);
      }
    }
console.log(textOf(keep()));
const isMissed = judgeTargets(summarize(all)).some(({ met }) => !met);
process.exitCode = stopping.signal.aborted ? 130 : isMissed || failed > 0 ? 1 : 0;
// pg keeps sockets to dead servers open for a while, although there is nothing left to wait for.
setTimeout(() => process.exit(), 250).unref();

function runsOf(file: string): readonly Figures[] {
  try {
    const saved = JSON.parse(readFileSync(file, "utf8")) as Partial<Report>;
    const { runs, roundTripMs: measuredAt = 0 } = saved;
    if (measuredAt !== roundTripMs) refuse(`--with ${file}: it was measured with --distance ${measuredAt}`);
    if (!runs) return refuse(`--with ${file}: it has no "runs"; it takes what --json wrote`);
    if (runs.some(({ busy }) => (busy !== undefined) !== values.busy))
      refuse(`--with ${file}: it was measured ${values.busy ? "without" : "with"} --busy`);
    if (saved.versions?.Holdfast === version) return runs;
    console.error(`--with ${file}: keeping only the peers' runs, because it was not measured on ${version}`);
    return runs.filter(({ system }) => !system.startsWith("holdfast-"));
  } catch (error) {
    return refuse(`--with ${file}: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** Saves the report after every run, so that hours of results do not depend on the last one. */
function keep(): Report {
  const machine = describeMachine("");
  const report: Report = {
    schema: 1,
    createdAt: new Date().toISOString(),
    machine: `${machine.cores} x ${machine.processor}, ${(machine.memoryBytes / 2 ** 30).toFixed(0)} GiB, ${machine.platform}`,
    versions: compared,
    roundTripMs,
    settings: Object.fromEntries(systems.map(({ name, settings }) => [name, settings])),
    runs: all,
  };
  if (values.json) writeFileSync(values.json, `${JSON.stringify(report, null, 2)}\n`);
  return report;
}

function lineOf(figures: Figures): string {
  const { writeGapMs, newPrimaryMs, oldPrimaryAcksMs, overlapMs, overlapWrites, lost, http, problems } =
    figures;
  const ms = (value: number | null) => (value === null ? "-" : `${Math.round(value)} ms`);
  return [
    `no write for ${ms(writeGapMs)}, new primary after ${ms(newPrimaryMs)}, old one until ${ms(oldPrimaryAcksMs)}`,
    `two writers ${ms(overlapMs)} (${overlapWrites} writes), lost ${lost ?? "?"} of ${figures.acknowledged}`,
    `requests failed ${http.safeFailed} + ${http.unsafeFailed} of ${http.requests}`,
    ...(figures.busy ? [`latency normal after ${ms(figures.busy.normalAfterMs)}`] : []),
    ...(problems.length > 0 ? [`INCONCLUSIVE: ${problems.join("; ")}`] : []),
  ].join("; ");
}
