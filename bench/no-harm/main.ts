/**
 * `npm run bench -- no-harm`: the same clients meet the same troubles on plain PostgreSQL behind HAProxy, and on Holdfast.
 *
 *     sudo npm run bench -- no-harm [--rows a,b] [--list] [--seconds 15] [--backends 200] [--json FILE] [--evidence FOLDER]
 *
 * The clients are a job under a session lock, a SKIP LOCKED queue, a migration, a long transaction, COPY, a listener, two
 * writers and HTTP users. The table counts changes of primary, freed locks and client errors, and has the longest pause of
 * writes. All rows take about ten minutes, and one takes about a minute. `--seconds` is the duration of a lasting trouble.
 *
 * It needs what `holdfast test lab` needs, HAProxy, tc, and two idle cores: under load, the primary's PostgreSQL gets one.
 * Exits 1 if Holdfast changed the primary, freed a lock or had more errors than its twin, and 4 when something is missing.
 */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { findTool } from "../../src/lab/net/tool.ts";
import { versions, whatPeersMiss } from "../peers/requirements.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { startHoldfast } from "./holdfast.ts";
import { measure, type Result } from "./measure.ts";
import { startPlain } from "./plain.ts";
import { troubles } from "./troubles.ts";

const values = benchFlags(import.meta.url, {
  rows: { type: "string" },
  list: { type: "boolean", default: false },
  seconds: { type: "string", default: "15" },
  backends: { type: "string", default: "200" },
  json: { type: "string" },
  evidence: { type: "string" },
});
if (values.list) {
  for (const [name, { text }] of Object.entries(troubles)) console.log(`${name.padEnd(16)} ${text}`);
  process.exit(0);
}
const rows = [...new Set(values.rows?.split(",") ?? Object.keys(troubles))];
for (const row of rows) if (!Object.hasOwn(troubles, row)) refuse(`no row ${row}; see --list`);
const forMs = numberFlag("seconds", values.seconds) * 1000;
const backends = numberFlag("backends", values.backends);
if (250 < backends) refuse("--backends takes at most 250, because max_connections is 300");
const missing = [
  ...whatPeersMiss([]),
  ...["haproxy", "tc", "taskset"].filter((tool) => !findTool(tool)).map((tool) => `${tool} is not installed`),
  ...(availableParallelism() < 2 ? ["it needs two cores"] : []),
];
if (missing.length > 0) {
  console.error(`this benchmark cannot run here: ${missing.join("; ")}`);
  process.exit(4);
}

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => stopping.abort(new Error(`ended by ${signal}`)));
const optionsOf = (name: string) => ({
  rows,
  forMs,
  backends,
  evidence: values.evidence && join(values.evidence, name),
  signal: stopping.signal,
  // With the time of the logs.
  reportProgress: (text: string) =>
    console.error(`${new Date().toISOString().slice(11, 21)} ${name}: ${text}`),
});
const holdfast = await measure(startHoldfast, optionsOf("holdfast"));
const plain = await measure(startPlain, optionsOf("plain"));
const pairs = rows.map((row) => ({
  row,
  plain: plain.get(row) as Result,
  holdfast: holdfast.get(row) as Result,
}));

console.log("Each cell has plain PostgreSQL / Holdfast.\n");
console.log(
  "| Row | Changes of primary | Freed locks | Client errors | Longest pause, s |\n|---|---|---|---|---|",
);
const columns: readonly ((result: Result) => number | string)[] = [
  ({ changesOfPrimary }) => changesOfPrimary,
  ({ freedLocks }) => freedLocks.length,
  ({ errors }) => errors.length,
  ({ pauseMs }) => (pauseMs / 1000).toFixed(1),
];
for (const pair of pairs)
  console.log(
    `| \`${pair.row}\` | ${columns.map((of) => `${of(pair.plain)} / ${of(pair.holdfast)}`).join(" | ")} |`,
  );
const harmed = pairs.filter(
  ({ plain, holdfast: { changesOfPrimary, freedLocks, errors } }) =>
    0 < changesOfPrimary || 0 < freedLocks.length || plain.errors.length < errors.length,
);
console.log(`\nRows in which Holdfast did harm: ${harmed.map(({ row }) => row).join(", ") || "none"}`);
writeResults(values.json, { forMs, backends, rows: pairs }, versions().PostgreSQL);
// pg keeps sockets to dead servers open for a while.
process.exit(harmed.length === 0 ? 0 : 1);
