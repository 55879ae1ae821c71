/**
 * `npm run bench -- continuity-distance`: compares the two ways in which an edge can commit an autocommit write, for a distant client.
 *
 *     npm run bench -- continuity-distance --runs 3 --sessions 20 --round-trip 70 --json FILE
 *
 * Needs Linux and PostgreSQL. A relay between edge and gate adds the round trip, and each commit waits as long for the standby. In each
 * run the primary falls silent under sessions that insert without a pause, and the benchmark promotes the standby.
 *
 * Exits 1 if a write was lost or duplicated.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { TcpProxy } from "../../src/edge/sql/proxy/tcp-proxy.ts";
import { FailoverWorld } from "../../test/edge/parts/failover-world.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "3" },
  sessions: { type: "string", default: "20" },
  "round-trip": { type: "string", default: "70" },
  json: { type: "string" },
});
const runs = numberFlag("runs", values.runs);
const sessions = numberFlag("sessions", values.sessions);
const roundTripMs = numberFlag("round-trip", values["round-trip"]);
const insert = "insert into writes values ($1)";

let isDistant = false;
/** An outage silences all connections that were opened before it. */
let outages = 0;
let lastId = 0;
const acknowledged: number[] = [];

await using world = new FailoverWorld();
await world.start();
for (const [member, { port }] of Object.entries(world.edge.gates))
  world.gateRelays.set(member, await startRelay(port));
await world.publish();
await world.observer.query("create table writes (id int); grant all on writes to app");

const figures: Record<string, object> = { direct: await latencies(await startRelay(world.primaryPort)) };
for (const design of ["ticket first", "pipelined"]) {
  // No setting makes a distant edge pipeline its writes.
  Object.defineProperty(TcpProxy.prototype, "isBesidePrimary", { get: () => design === "pipelined" });
  const times = await latencies(world.port);
  let errors = 0;
  for (let run = 0; run < runs; run++) errors += await errorsInFailover();
  figures[design] = { ...times, interrupted: runs * sessions, errors };
}
const { rows } = await world.observer.query("select id from writes");
const stored = new Set(rows.map(({ id }) => id));
const wrong = {
  lost: acknowledged.filter((id) => !stored.has(id)).length,
  duplicated: rows.length - stored.size,
};
console.table(figures);
console.table({ wrong });
writeResults(values.json, { figures, wrong });
if (wrong.lost + wrong.duplicated > 0) process.exitCode = 1;

async function latencies(port: number) {
  const client = await world.connect({ port });
  setDistant(true);
  const insertMs = await medianMs(() => client.query(insert, [++lastId]));
  const readingBlockMs = await medianMs(async () => {
    for (const sql of ["begin", "select round(1.5)", "commit"]) await client.query(sql);
  });
  setDistant(false);
  await client.end();
  return { insertMs, readingBlockMs };
}

async function medianMs(operation: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  while (times.length < 9) {
    const startedAt = performance.now();
    await operation();
    times.push(performance.now() - startedAt);
  }
  return Math.round(median(times));
}

/** Returns the number of sessions whose interrupted insert failed. */
async function errorsInFailover(): Promise<number> {
  const clients = await Promise.all(Array.from({ length: sessions }, () => world.connect()));
  let isRunning = true;
  setDistant(true);
  const outcomes = Promise.allSettled(
    clients.map(async (client) => {
      await pause(Math.random() * 1000);
      while (isRunning) {
        const id = ++lastId;
        await client.query(insert, [id]);
        acknowledged.push(id);
      }
    }),
  );
  await pause(3000);
  outages++;
  world.replication = "nothing";
  await pause(2 * roundTripMs);
  isRunning = false;
  await world.failOver({ onKilled: () => setDistant(false) });
  await world.addStandby();
  const errors = (await outcomes).filter(({ status }) => status === "rejected").length;
  await Promise.all(clients.map((client) => client.end()));
  return errors;
}

function setDistant(value: boolean): void {
  isDistant = value;
  world.acknowledgementDelayMs = value ? roundTripMs : 0;
}

async function startRelay(port: number): Promise<number> {
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: "127.0.0.1", port, noDelay: true });
    forward(client, server);
    forward(server, client);
  });
  await once(relay.listen(0, "127.0.0.1").unref(), "listening");
  return (relay.address() as AddressInfo).port;
}

function forward(from: Socket, to: Socket): void {
  const outagesBefore = outages;
  from.on("data", (bytes) => {
    if (outagesBefore < outages) return;
    if (isDistant) setTimeout(() => to.write(bytes), roundTripMs / 2);
    else to.write(bytes);
  });
  from.on("error", () => undefined).on("close", () => to.destroy());
}
