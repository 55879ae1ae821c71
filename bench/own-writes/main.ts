/**
 * `npm run bench -- own-writes`: whether users of a Django site on read replicas miss their own writes, with and without `readYourWrites`.
 *
 *     npm run bench -- own-writes --django PYTHON [--pairs 5000] [--json FILE]
 *
 * Needs root, HAProxy, and a Python with Django, psycopg2 and gunicorn. The regions are 70, 80 and 140 ms apart, and each standby pauses its
 * replay at random. A user writes a note and reads it at once, one time in five at another edge. Meanwhile the primary switches over, and
 * later its region is killed and returns. A quarter of the users use the same instances without the cookie.
 *
 * Exits 1 if a user with the cookie misses a write, if no user without it does, or if a phase serves no such read from a standby.
 */
import { randomUUID } from "node:crypto";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "pg";
import { loadOrMakeSecrets } from "../../src/adapters/adapters.ts";
import { leaseOf, regionsByMember, requestChange, untilRedundant } from "../../src/lab/drill.ts";
import { inject } from "../../src/lab/faults.ts";
import type { RegionLayout } from "../../src/lab/layout.ts";
import { prepareEnvironment } from "../../src/lab/own-environment.ts";
import { createNotesTable, createUser, notesApp } from "../plain-balancer/notes.ts";
import { startDistantSite } from "../plain-balancer/site.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  django: { type: "string" },
  pairs: { type: "string", default: "5000" },
  json: { type: "string" },
});
const python = resolve(
  values.django ?? refuse("--django must name a Python with Django, psycopg2 and gunicorn"),
);
const pairsWanted = numberFlag("pairs", values.pairs);
const stop = new AbortController();
for (const event of ["SIGINT", "SIGTERM"]) process.on(event, () => stop.abort(new Error("interrupted")));
const { signal } = stop;
const users = 36;
const stepTimeoutMs = 180_000;

const emptyRow = () => ({ pairs: 0, missed: 0, fromStandby: 0, failedRequests: 0 });
const rows: Record<string, ReturnType<typeof emptyRow>> = {};
let phase = "steady";
let isDone = false;

function rowOf(service: string) {
  rows[`${service}: ${phase}`] ??= emptyRow();
  return rows[`${service}: ${phase}`] as ReturnType<typeof emptyRow>;
}

const rowsOf = (service: string) =>
  Object.entries(rows).flatMap(([name, row]) => (name.startsWith(`${service}:`) ? row : []));
const total = (service: string, field: "pairs" | "missed") =>
  rowsOf(service).reduce((sum, row) => sum + row[field], 0);

/** After a failure the user tries any edge, so every acknowledged write is read. */
async function runUser(index: number, edges: readonly string[]): Promise<void> {
  const service = index % 4 === 0 ? "no-cookie" : "cookie";
  const send = createUser(service);
  const anyEdge = () => edges[Math.floor(Math.random() * edges.length)] as string;
  const untilServed = async (method: "GET" | "POST", firstEdge: string, key: string) => {
    for (let edge = firstEdge; ; edge = anyEdge()) {
      const response = await send(method, edge, key);
      if (response !== null) return response;
      rowOf(service).failedRequests++;
      await sleep(100, undefined, { signal });
    }
  };
  while (!isDone) {
    const [home, key] = [edges[index % edges.length] as string, randomUUID()];
    await untilServed("POST", home, key);
    const { isFound, isFromStandby } = await untilServed("GET", Math.random() < 0.2 ? anyEdge() : home, key);
    const row = rowOf(service);
    row.pairs++;
    if (!isFound) row.missed++;
    if (isFromStandby) row.fromStandby++;
  }
}

/** Pauses replay for up to 400 ms about twice a second, and one time in fifty for 2 s. */
async function delayReplay({ member, ports }: RegionLayout, password: string): Promise<void> {
  const host = join(`${member?.dataDir}.holdfast`, "socket");
  while (!isDone) {
    const client = new Client({
      host,
      port: ports.postgres,
      user: "holdfast",
      password,
      database: "postgres",
    });
    client.on("error", () => undefined);
    try {
      await client.connect();
      while (!isDone) {
        await client.query("select pg_wal_replay_pause() where pg_is_in_recovery()");
        await sleep(Math.random() < 0.02 ? 2000 : 400 * Math.random());
        await client.query("select pg_wal_replay_resume() where pg_is_in_recovery()");
        await sleep(600 * Math.random());
      }
    } catch {
      // The member is down, or is changing its role.
      await sleep(200);
    } finally {
      await client.end();
    }
  }
}

async function run(): Promise<boolean> {
  await using stack = new AsyncDisposableStack();
  const app = notesApp({ queries: 2, workMs: 0, gunicornFlags: ["--threads=6"] });
  const { demo, regions } = await startDistantSite(app, python, stack, signal);
  const { world, observer, topology } = demo;
  await createNotesTable(world);
  const password = loadOrMakeSecrets(world.layout.secretsDir).postgres.admin;
  const edges = regions.map(({ edge }) => edge);
  stack.defer(() => stop.abort());
  const background = Promise.allSettled([
    ...world.layout.regions.map((region) => delayReplay(region, password)),
    ...Array.from({ length: users }, (_, index) => runUser(index, edges)),
  ]);
  const begin = (name: string) => {
    phase = name;
    console.error(`${name}, after ${total("cookie", "pairs")} pairs`);
  };
  const runPairs = async () => {
    const wanted = total("cookie", "pairs") + pairsWanted / 4;
    const within = AbortSignal.timeout(stepTimeoutMs);
    while (total("cookie", "pairs") < wanted) {
      within.throwIfAborted();
      await sleep(100, undefined, { signal });
    }
  };
  try {
    await runPairs();
    begin("switchover");
    await requestChange({ observer, topology, signal }, "switchover", regions[1]?.name ?? "", "benchmark");
    await runPairs();

    begin("failover");
    const { holder, epoch } = leaseOf(observer);
    const lost = regions.find(({ name }) => name === regionsByMember(topology)[holder]);
    lost?.abort();
    const fault = await inject(world, "region-kill", lost?.name ?? "", 0);
    const hasFailedOver = () => epoch < leaseOf(observer).epoch && leaseOf(observer).phase === "committed";
    await observer.until("a failover", stepTimeoutMs, hasFailedOver, signal);
    await runPairs();

    begin("return");
    await Promise.all([fault.end(signal), lost?.start()]);
    await untilRedundant(observer, topology, stepTimeoutMs, signal);
    await runPairs();
    isDone = true;
    await Promise.race([background, sleep(stepTimeoutMs, undefined, { signal })]);
  } catch (error) {
    throw world.withLogs(error);
  } finally {
    isDone = true;
    console.table(Object.fromEntries(Object.entries(rows).sort(([a], [b]) => a.localeCompare(b))));
  }
  for (const service of ["cookie", "no-cookie"])
    console.log(
      `${service}: ${total(service, "missed")} of ${total(service, "pairs")} reads missed the write`,
    );
  writeResults(values.json, { rows });
  const usesStandbys = rowsOf("cookie").every(({ fromStandby }) => 0 < fromStandby);
  return total("cookie", "missed") === 0 && 0 < total("no-cookie", "missed") && usesStandbys;
}

prepareEnvironment();
process.exit((await run()) ? 0 : 1);
