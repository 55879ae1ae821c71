/**
 * `npm run bench -- sessions`: the write pause of a switchover with few and with many pooled SQL sessions.
 *
 * Two members and a witness run with the defaults of an installation. The sessions enter at the standby's edge. The busy ones write five
 * times a second; the others write once before the switchover and once after it. A session's pause is its longest time without an
 * acknowledgement. Exits with 1 if any session gets an error.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { holdfast } from "../peers/holdfast.ts";
import { untilAnswered } from "../peers/peer-database.ts";
import type { RunningSystem } from "../peers/system.ts";
import { type WriterClient, writesTable } from "../peers/writer-record.ts";
import { startWriters } from "../peers/writers.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  sessions: { type: "string", default: "50,2000" },
  busy: { type: "string", default: "50" },
  distance: { type: "string", default: "70" },
  runs: { type: "string", default: "3" },
  json: { type: "string" },
});
const busyCount = numberFlag("busy", values.busy);
const counts = values.sessions.split(",").map((text) => numberFlag("sessions", text, busyCount));
const runs = numberFlag("runs", values.runs);
const roundTripMs = numberFlag("distance", values.distance, 0);
const loginEveryMs = 25;
/** How long the pool is left alone before the switchover. */
const idleMs = 15_000;

const stopping = new AbortController();
for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stopping.abort());
const { signal } = stopping;
const system = holdfast({ profile: "fitted", replication: "synchronous", withDefaults: true, witness: true });
const results = [];
for (let run = 0; run < runs; run++)
  for (const sessions of counts) {
    const running = await system.start({
      roundTripMs,
      maxConnections: sessions + 200,
      reportProgress: console.error,
      signal,
    });
    try {
      results.push(await measure(running, sessions));
    } finally {
      await running.close();
    }
    console.error(JSON.stringify(results.at(-1)));
  }
console.table(results);
writeResults(values.json, { results });
process.exit(results.some(({ errors }) => 0 < errors) ? 1 : 0);

async function measure(running: RunningSystem, sessions: number) {
  const [primary, standby] = running.regions;
  if (!primary || !standby) throw new Error("the lab has fewer than two members");
  await untilAnswered(primary.writerUrl, writesTable, signal);
  const open = async (run: string, length: number, use: Pick<WriterClient, "everyMs" | "writesAtEnd">) => {
    const clients = Array.from({ length }, (_, index) => ({
      name: String(index),
      urls: [standby.writerUrl],
      startsAfterMs: index * loginEveryMs,
      ...use,
    }));
    const timeoutMs = 30_000 + length * loginEveryMs;
    const writers = startWriters(
      {
        run,
        clients,
        connectTimeoutMs: timeoutMs,
        statementTimeoutMs: timeoutMs,
        recordFile: join(running.folder, `${run}.json`),
      },
      running.network.regions.find(({ name }) => name === standby.name)?.prefix ?? [],
    );
    const isOpening = ({ acknowledged, failures } = writers.latest()) =>
      acknowledged < length && Object.keys(failures).length === 0;
    while (isOpening() && !signal.aborted) await sleep(100);
    return writers;
  };
  await using idle = await open("idle", sessions - busyCount, { everyMs: 3_600_000, writesAtEnd: true });
  await using busy = await open("busy", busyCount, { everyMs: 200 });
  await sleep(idleMs, undefined, { signal });
  const orderedAt = monotonicNow();
  await running.switchOver(primary.name, signal);
  const switchoverMs = Math.round(monotonicNow() - orderedAt);
  await sleep(3000, undefined, { signal });
  const { acknowledgements, failures } = await busy.stop();
  const errors = [failures, (await idle.stop()).failures].flatMap((each) => Object.entries(each));
  for (const [message, count] of errors) console.error(`${count} times: ${message}`);
  const longestGap = (all: readonly { readonly doneAt: number }[]) =>
    Math.round(
      all.reduce((longest, { doneAt }, at) => Math.max(longest, doneAt - (all[at - 1]?.doneAt ?? doneAt)), 0),
    );
  const since = acknowledgements.filter(({ doneAt }) => orderedAt <= doneAt);
  const pauses = [...Map.groupBy(since, ({ client }) => client).values()].map(longestGap);
  return {
    sessions,
    errors: errors.reduce((sum, [, count]) => sum + count, 0),
    writeGapMs: longestGap(since),
    medianPauseMs: median(pauses),
    longestPauseMs: Math.max(...pauses),
    switchoverMs,
  };
}
