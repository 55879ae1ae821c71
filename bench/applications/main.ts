/**
 * `npm run bench -- applications`: what logged-in users of Django, Gitea, Kanboard and Trac see when the primary's region is lost.
 *
 *     npm run bench -- applications --django PYTHON --gitea BINARY --kanboard DIRECTORY --trac DIRECTORY [--logs DIRECTORY] [--json FILE]
 *
 * Runs the applications that are named, unchanged, under `holdfast dev`. PYTHON needs Django, psycopg2 and gunicorn. Kanboard needs `php`
 * with pdo_pgsql. Trac's directory holds `tracd` and `trac-admin`. Kills and freezes alternate. `--users` is per region. `--logs` keeps
 * the logs of edges and applications. `--session-continuity` turns on the replay of SQL statements.
 *
 * Exits 1 if an acknowledged write is lost or duplicated, a GET fails, or a write fails outside a fault. With session continuity, also if
 * a write fails in a surviving region although no replay differed or was refused because of a lock.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { prepareEnvironment } from "../../src/lab/own-environment.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { connect } from "../shared/writers.ts";
import { type Cause, checkWrites, judge, overlaps } from "./judge.ts";
import { Run } from "./run.ts";
import type { Sent } from "./user.ts";
import { applications } from "./visits.ts";

const values = benchFlags(import.meta.url, {
  django: { type: "string" },
  gitea: { type: "string" },
  kanboard: { type: "string" },
  trac: { type: "string" },
  faults: { type: "string", default: "5" },
  users: { type: "string", default: "2" },
  "session-continuity": { type: "boolean", default: false },
  logs: { type: "string" },
  json: { type: "string" },
});
type Name = keyof typeof applications;
const chosen = (Object.keys(applications) as Name[]).filter((name) => values[name] !== undefined);
if (chosen.length === 0) refuse("name at least one of --django, --gitea, --kanboard and --trac");
const faultCount = numberFlag("faults", values.faults);
const usersPerRegion = numberFlag("users", values.users);
const sessionContinuity = values["session-continuity"];

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.on(signal, () => stop.abort(new Error("interrupted")));
prepareEnvironment();
const results = new Map<Name, ReturnType<typeof summarize>>();

async function measure(name: Name, folder: string) {
  const location = resolve(values[name] ?? "");
  const run = await Run.start({
    name,
    location,
    folder,
    usersPerRegion,
    sessionContinuity,
    signal: stop.signal,
  });
  const { layout, front } = run.dev.places;
  /** After each fault, so that an interrupted run leaves its results. */
  const record = async () => {
    const sent = run.users.flatMap((user) => user.sent);
    const client = await connect(run.dev.databaseUrl);
    const { rows } = await client.query({ text: applications[name].wordsQuery, rowMode: "array" });
    await client.end();
    const version = readFileSync(join(folder, "version"), "utf8").trim();
    const accessLog = readFileSync(front.accessLog, "utf8").split("\n");
    const result = { version, ...summarize(run, sent, rows.flat(), accessLog) };
    results.set(name, result);
    writeResults(values.json, { results: Object.fromEntries(results) });
    return result;
  };
  try {
    for (let at = 0; at < faultCount; at++) {
      await run.loseRegion(at % 2 === 0 ? "region-kill" : "region-freeze");
      const { failures } = await record();
      console.error(`${name}: ${at + 1} of ${faultCount} faults, ${failures.length} failed requests`);
    }
    await run.stop();
    return await record();
  } finally {
    if (values.logs !== undefined) {
      for (const region of layout.regions)
        cpSync(join(region.dir, "logs"), join(values.logs, name, region.name), { recursive: true });
      cpSync(front.accessLog, join(values.logs, name, "access.jsonl"));
    }
    await run.close();
  }
}

function summarize(
  { faults, recoveries }: Run,
  sent: readonly Sent[],
  stored: readonly string[],
  accessLog: readonly string[],
) {
  const failures = judge(sent, faults, sessionContinuity).map((failure) => {
    const id = `"requestId":"${failure.request.requestId}"`;
    const line = accessLog.find((one) => one.includes(id) && one.endsWith("}"));
    const { status, region, tries, heldMs, outcome, code } = JSON.parse(line ?? "{}");
    return { ...failure, access: { status, region, tries, heldMs, outcome, code } };
  });
  const failed = (wanted: Cause) => failures.filter(({ cause }) => cause === wanted).length;
  const inFlight = faults.flatMap(({ at, region }) =>
    sent.filter((one) => overlaps(one, at, at) && one.region !== region),
  );
  const counts = {
    reads: sent.filter(({ method }) => method === "GET").length,
    ...checkWrites(sent, stored),
    writesInFlightElsewhere: inFlight.filter(({ method }) => method === "POST").length,
    failedReads: failed("failed-read"),
    inLostRegion: failed("lost-region"),
    replayDiffered: failed("replay-differed"),
    replayRefused: failed("replay-refused"),
    interrupted: failed("interrupted"),
    otherFailedWrites: failed("other-write"),
    slowestMs: Math.round(Math.max(...sent.map(({ sentAt, doneAt }) => doneAt - sentAt))),
  };
  return { counts, recoveries, failures, faults };
}

for (const name of chosen) {
  const folder = mkdtempSync(join(tmpdir(), `holdfast-${name}-`));
  const result = await measure(name, folder).finally(() => rmSync(folder, { recursive: true, force: true }));
  console.log(`${name} ${result.version}:`, result.counts, "SQL sessions:", result.recoveries);
  for (const { cause, request, fault, access, evidence } of result.failures)
    console.log(
      [
        `${cause}: ${request.method} ${request.path} in ${request.region}, fault ${fault + 1}: ${request.failure}`,
        `access log: ${JSON.stringify(access)}`,
        ...evidence,
      ].join("\n  "),
    );
}
const isWrong = [...results.values()].some(
  ({ counts }) => 0 < counts.lost + counts.duplicated + counts.failedReads + counts.otherFailedWrites,
);
process.exit(isWrong ? 1 : 0);
