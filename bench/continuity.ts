/**
 * `npm run bench -- continuity`: what busy SQL clients see in failovers, and whether all that they were told is true.
 *
 *     npm run bench -- continuity --runs 100 --sessions 2 --drivers pg-simple,psycopg --json FILE
 *
 * Needs Linux, PostgreSQL, and for all drivers Debian's python3-psycopg, libpostgresql-jdbc-java and default-jdk-headless. In each run the
 * primary is killed under bank transfers and inserts, with commits that reached its standby and commits that did not. In every fourth run
 * the next primary is killed too, while the sessions recover. Exits 1 if a write was lost or doubled, or a client was told something false.
 */
import { setTimeout as pause } from "node:timers/promises";
import { until } from "../test/edge/parts/edges.ts";
import { FailoverWorld } from "../test/edge/parts/failover-world.ts";
import { drivers, runClient, schema } from "./continuity-parts/workload.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "20" },
  sessions: { type: "string", default: "2" },
  drivers: { type: "string", default: drivers.join(",") },
  json: { type: "string" },
});
const runs = numberFlag("runs", values.runs);
const sessions = numberFlag("sessions", values.sessions);

const told = new Map<string, { readonly outcome: string; readonly id: string }>();
const outcomes: Record<string, Record<string, number>> = {};
/** Clients with an acknowledged write since the last failover. */
const served = new Set<string>();
let isRunning = true;
let failovers = 0;

await using world = new FailoverWorld();
await world.start();
await world.observer.query(schema);
const clients = values.drivers.split(",").flatMap((driver) =>
  Array.from({ length: sessions }, (_, at) =>
    runClient(world, driver, `${driver}-${at}`, (tag, outcome, id) => {
      told.set(tag, { outcome, id });
      const counts = outcomes[driver] ?? {};
      outcomes[driver] = { ...counts, [outcome]: (counts[outcome] ?? 0) + 1 };
      if (outcome === "ok") served.add(`${driver}-${at}`);
      return isRunning;
    }),
  ),
);
const untilAllServed = () =>
  Promise.race([
    Promise.all(clients),
    until(() => served.size === clients.length, "all clients write", 120_000),
  ]);

for (let run = 0; run < runs; run++) {
  await untilAllServed();
  await pause(Math.random() * 100);
  if (run % 3 > 0) world.replication = "no-acknowledgements";
  await pause(Math.random() * 10);
  if (run % 3 > 1) world.replication = "nothing";
  await pause(Math.random() * 10);
  for (let left = run % 4 === 3 ? 2 : 1; left > 0; left--) {
    await world.failOver();
    failovers++;
    if (left > 1) await world.freezeCommits();
    await world.addStandby();
  }
  served.clear();
}
await untilAllServed();
isRunning = false;
await Promise.all(clients);

const { rows } = await world.observer.query(
  "select tag, count(*)::int, min(id)::text as id from ledger group by tag",
);
const stored = new Map(rows.map((row) => [row.tag, row]));
const count = (isWrong: (tag: string, outcome: string, id: string) => boolean) =>
  [...told].filter(([tag, { outcome, id }]) => isWrong(tag, outcome, id)).length;
const balances = await world.observer.query(`select from accounts
  left join (select low as id, count(*) as paid from ledger group by 1) l using (id)
  left join (select high as id, count(*) as received from ledger group by 1) h using (id)
  where balance <> coalesce(received, 0) - coalesce(paid, 0)`);
const wrong = {
  lost: count((tag, outcome) => outcome === "ok" && !stored.has(tag)),
  doubled: rows.filter((row) => row.count > 1).length,
  committedDespiteError: count((tag, outcome) => outcome !== "ok" && outcome !== "closed" && stored.has(tag)),
  wrongId: count((tag, _, id) => id !== "" && stored.get(tag)?.id !== id),
  wrongBalance: balances.rows.length,
};
const recovered = (await world.edge.metrics()).matchAll(
  /sessions_recovered_total\{[^}]*outcome="([\w-]+)"[^}]*\} (\d+)/g,
);
const recoveries = Object.fromEntries([...recovered].map(([, outcome, total]) => [outcome, Number(total)]));
console.log(`${failovers} failovers, ${clients.length} sessions, ${told.size} transactions`);
console.table(outcomes);
console.table({ recoveries });
console.table({ wrong });
writeResults(values.json, { failovers, sessions: clients.length, outcomes, recoveries, wrong });
if (Object.values(wrong).some((total) => total > 0)) process.exitCode = 1;
