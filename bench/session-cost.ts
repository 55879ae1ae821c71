/**
 * `npm run bench -- session-cost`: PostgreSQL's CPU time for moving one session to a new primary.
 *
 *     npm run bench -- session-cost --sessions 40 --json FILE
 *
 * Needs Linux and PostgreSQL. Before a planned change the state of a session is queried, a second session logs in at the next primary,
 * and the first one ends. Each process of PostgreSQL reports its CPU time.
 */
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import type { Client } from "pg";
import { endsWithReadyForQuery } from "../src/edge/sql/protocol/postgres-wire.ts";
import { sessionStateQuery } from "../src/edge/sql/state-query.ts";
import { clientOf, startPostgres } from "../test/edge/parts/postgres.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  sessions: { type: "string", default: "40" },
  json: { type: "string" },
});
const count = numberFlag("sessions", values.sessions);

/** proc(5): the first number of `schedstat` counts nanoseconds. */
const ranMs = (pid: number) => Number(readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[0]) / 1e6;
/** Of the children of a process that have ended: clock ticks of 10 ms. */
const endedRanMs = (pid: number) => {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return 10 * (Number(fields[13]) + Number(fields[14]));
};

/** Past the driver, which knows nothing of the question. */
function ask(client: Client): Promise<void> {
  const { stream } = (client as unknown as { connection: { stream: Socket } }).connection;
  const listeners = stream.listeners("data") as ((bytes: Buffer) => void)[];
  stream.removeAllListeners("data");
  return new Promise((resolve) => {
    const hear = (bytes: Buffer): void => {
      if (!endsWithReadyForQuery(bytes)) return;
      stream.off("data", hear);
      for (const listener of listeners) stream.on("data", listener);
      resolve();
    };
    stream.on("data", hear);
    stream.write(sessionStateQuery({ names: [], defaults: [] }));
  });
}

const postgres = await startPostgres({ asksPassword: true });
try {
  const observer = clientOf(postgres.port);
  await observer.connect();
  await observer.query("create table counters as select n, 0 as value from generate_series(1, 1000) n");
  const { rows } = await observer.query("select pg_backend_pid() as pid");
  const postmaster = Number(/PPid:\s+(\d+)/.exec(readFileSync(`/proc/${rows[0].pid}/status`, "utf8"))?.[1]);
  const costs = {
    "log in": [] as number[],
    "asked for the first time": [] as number[],
    "asked again": [] as number[],
    "its first statement": [] as number[],
  };
  const clients: Client[] = [];
  const endedBefore = endedRanMs(postmaster);
  let alive = 0;
  for (let n = 0; n < count; n++) {
    const client = clientOf(postgres.port);
    const forked = ranMs(postmaster);
    await client.connect();
    clients.push(client);
    const { processID: pid } = client as unknown as { processID: number };
    let before = ranMs(pid);
    costs["log in"].push(before + ranMs(postmaster) - forked);
    const step = async (what: keyof typeof costs, does: () => Promise<unknown>) => {
      await does();
      const after = ranMs(pid);
      costs[what].push(after - before);
      before = after;
    };
    await step("asked for the first time", () => ask(client));
    await step("asked again", () => ask(client));
    await step("its first statement", () => client.query("update counters set value = 1 where n = $1", [n]));
    alive += before;
  }
  await Promise.all(clients.map((client) => client.end()));
  const left = "select count(*)::int as n from pg_stat_activity where backend_type = 'client backend'";
  while ((await observer.query(left)).rows[0].n > 1);
  const ended = (endedRanMs(postmaster) - endedBefore - alive) / count;
  const results = Object.fromEntries([
    ...Object.entries(costs).map(([what, all]) => [what, Number(median(all).toFixed(1))]),
    ["its end", Number(ended.toFixed(1))],
  ]);
  console.table(results);
  writeResults(values.json, { sessions: count, "ms of a core": results });
  await observer.end();
} finally {
  await postgres[Symbol.asyncDispose]();
}
process.exit();
