/**
 * `npm run bench -- continuity`: what busy SQL clients see in failovers, and whether every response was correct.
 *
 *     npm run bench -- continuity --runs 100 --sessions 2 --drivers pg-simple,psycopg --json FILE
 *     npm run bench -- continuity --runs 20 --lab fast
 *
 * Needs Linux, PostgreSQL, and for all drivers a package registry and Debian's python3-psycopg, libpostgresql-jdbc-java,
 * default-jdk-headless, php-cli, php-pgsql, ruby-activerecord and ruby-pg. In each run the
 * primary is killed under bank transfers and inserts, with commits that reached its standby and commits that did not. In every fourth run
 * the next primary is killed too, while the sessions recover. The benchmark itself promotes the standby. With `--lab PROFILE`, which
 * needs root, the agents of three regions do, after a crash of PostgreSQL or the loss of its region. With `--beside`, the edge
 * pipelines autocommit writes, as it does on the primary's host.
 *
 * Exits 1 if a write was lost or duplicated, or a client got an incorrect response.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { type Attempt, judge } from "../../src/lab/drivers/judge.ts";
import { connect, drivers, kinds, runClient, schema } from "../../src/lab/drivers/workload.ts";
import { folder, until } from "../../test/edge/parts/edges.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { installPackages } from "../shared/packages.ts";
import { writeResults } from "../shared/results.ts";
import { labDeployment, scriptedDeployment } from "./deployments.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "20" },
  sessions: { type: "string", default: "2" },
  drivers: { type: "string", default: drivers.join(",") },
  beside: { type: "boolean", default: false },
  lab: { type: "string" },
  json: { type: "string" },
});
const runs = numberFlag("runs", values.runs);
const sessions = numberFlag("sessions", values.sessions);

const attempts: Attempt[] = [];
const outcomes: Record<string, Record<string, number>> = {};
/** Clients with an acknowledged write since the last failover. */
const served = new Set<number>();
let isRunning = true;
let failovers = 0;
const lostAt: number[] = [];

using scratch = folder();
const packages = values.drivers.includes("postgres.js") ? await installPackages(scratch.path) : "";
await using deployment = await (values.lab
  ? labDeployment(values.lab as ProfileName)
  : scriptedDeployment(values.beside));
const owner = await connect(deployment.url);
await owner.query(schema);
await owner.end();
const clients = values.drivers
  .split(",")
  .flatMap((driver) => Array.from({ length: sessions }, () => driver))
  .map((driver, client) => {
    let sentAt = monotonicNow();
    return runClient(
      { url: deployment.url, driver, name: `${driver}-${client}`, packages },
      async (tag, outcome, id) => {
        attempts.push({ client, tag, outcome, id, sentAt, doneAt: monotonicNow() });
        const counts = outcomes[driver] ?? {};
        outcomes[driver] = { ...counts, [outcome]: (counts[outcome] ?? 0) + 1 };
        if (outcome === "ok") served.add(client);
        if (deployment.pauseMs > 0) await pause(Math.random() * 2 * deployment.pauseMs);
        sentAt = monotonicNow();
        return isRunning;
      },
    );
  });
const untilAllServed = () =>
  Promise.race([
    Promise.all(clients),
    until(() => served.size === clients.length, "all clients write", 120_000),
  ]);

for (let run = 0; run < runs; run++) {
  await untilAllServed();
  await pause(Math.random() * 100);
  failovers += await deployment.failOver(run, () => lostAt.push(monotonicNow()));
  served.clear();
  console.error(`${failovers} failovers, ${attempts.length} transactions`);
}
await untilAllServed();
isRunning = false;
await Promise.all(clients);

const reader = await connect(deployment.url);
const { history, wrong } = await judge(reader, attempts);
await reader.end();
const recovered = (await deployment.metrics()).matchAll(
  /sessions_recovered_total\{[^}]*outcome="([\w-]+)"[^}]*\} (\d+)/g,
);
const recoveries = Object.fromEntries([...recovered].map(([, outcome, total]) => [outcome, Number(total)]));
const byKind = kinds.map((kind, number) => {
  const all = attempts.filter(({ tag }) => Number(tag.split("-").at(-1)) % kinds.length === number);
  const interrupted = all.filter(
    ({ outcome, sentAt, doneAt }) => outcome !== "ok" || lostAt.some((at) => sentAt <= at && at <= doneAt),
  );
  const errors = all.filter(({ outcome }) => outcome !== "ok");
  return { kind, transactions: all.length, interrupted: interrupted.length, errors: errors.length };
});
console.log(`${failovers} failovers, ${clients.length} sessions, ${attempts.length} transactions`);
console.table(outcomes);
console.table(byKind);
console.table({ recoveries });
console.table({ wrong });
console.log(
  `history: ${history.verdict}`,
  ...history.problems,
  ...history.findings.map(({ because }) => because),
);
writeResults(values.json, {
  failovers,
  sessions: clients.length,
  outcomes,
  byKind,
  recoveries,
  wrong,
  history: history.verdict,
});
if (history.verdict !== "valid" || Object.values(wrong).some((total) => total > 0)) process.exitCode = 1;
