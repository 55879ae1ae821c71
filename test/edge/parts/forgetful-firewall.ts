/**
 * Runs in its own network namespace: SQL sessions pass an edge and a gate, and a firewall drops some of their packets.
 * Prints which sessions were closed, as JSON.
 */
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { edgeConfig, folder, startHere, until } from "./edges.ts";
import { signed, table } from "./tables.ts";
import { query, startWireClient, startWireServer } from "./wire-server.ts";

execFileSync("ip", ["link", "set", "lo", "up"]);
const nft = (rules: string) => execFileSync("nft", [rules]);
nft("add table ip fault; add chain ip fault input { type filter hook input priority 0; }");
const drop = (port: number) =>
  nft(`add rule ip fault input tcp sport ${port} drop; add rule ip fault input tcp dport ${port} drop`);

const west = folder();
const east = folder();
const postgres = await startWireServer();
const any = { host: "127.0.0.1", port: 0 };
const gates = [{ member: "pg", dataStore: "db", listen: any, target: { ...any, port: postgres.port } }];
const gateEdge = await startHere(edgeConfig(west.path, { gates }));
await gateEdge.post("/v1/gate", { member: "pg", epoch: 1, mode: "open", holdAt: null, cutAt: null });
const gate = gateEdge.gates.pg ?? any;
const edge = await startHere(edgeConfig(east.path, { name: "edge-east", region: "east", tcp: { db: any } }));
const db = { epoch: 1, writer: { member: "pg", region: "west", gate }, changing: false };
await edge.apply(signed(table(1, { services: {}, stores: { db } })));

const portsToGate = () =>
  execFileSync("ss", ["-Htn", "state", "established", `dport = :${gate.port}`], { encoding: "utf8" })
    .split("\n")
    .flatMap((line) => /127\.0\.0\.1:(\d+)/.exec(line)?.[1] ?? [])
    .map(Number);

/** Opens a session, and finds the local port of its connection to the gate. */
async function openSession() {
  const before = portsToGate();
  const client = startWireClient(edge.tcp.db?.port ?? 0);
  await until(() => client.received().endsWith("I"), "the client has logged in");
  return { client, port: portsToGate().find((port) => !before.includes(port)) ?? 0 };
}

// The first session also opens the edge's heartbeat connection.
const healthy = await openSession();
const [sending, waiting, idle] = [await openSession(), await openSession(), await openSession()];
const closed = () => [healthy, sending, waiting, idle].map(({ client }) => client.isClosed);
for (const { client } of [healthy, waiting]) client.socket.write(query("select pg_sleep(600)"));
await until(() => postgres.queries.length === 2, "both statements run");

drop(gate.port);
await sleep(5000);
const afterLinkOutage = closed();
nft("flush chain ip fault input");
await sleep(1200);

for (const { port } of [sending, waiting, idle]) drop(port);
sending.client.socket.write(query("select 1"));
await until(() => closed().slice(1).every(Boolean), "the edge has closed the dead sessions", 9500);
await until(() => postgres.sockets.size === 1, "the gate has closed its side", 5000);
const stalls = Number(/holdfast_edge_sql_stalls_total\S* (\d+)/.exec(await edge.metrics())?.[1]);
console.log(JSON.stringify({ afterLinkOutage, afterForgetting: closed(), stalls }));
for (const directory of [west, east]) directory[Symbol.dispose]();
process.exit();
