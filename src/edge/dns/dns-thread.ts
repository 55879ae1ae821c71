/**
 * The thread behind `dns.ts`, which responds to DNS queries. It shares nothing with the thread of gates and client
 * connections.
 */
import { createHmac } from "node:crypto";
import { parentPort, workerData } from "node:worker_threads";
import { type Query, rcodes, readQuery, writeError } from "../../core/dns/message.ts";
import { types } from "../../core/dns/record.ts";
import { Responder } from "../../core/dns/responder.ts";
import { signMessage, verifyQuery } from "../../core/dns/tsig.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { listen } from "../listen.ts";
import { listenForDatagrams } from "./datagrams.ts";
import type { DnsThreadOptions, FromDnsThread, ToDnsThread } from "./dns-messages.ts";
import { EdgeHealth } from "./edge-health.ts";
import { hmac } from "./keys.ts";
import { Notifier } from "./notifier.ts";
import { ServedZone } from "./served-zone.ts";
import { serveStreams } from "./streams.ts";

/** Interval of the reports to the edge. */
const reportEveryMs = 1000;

const options = workerData as DnsThreadOptions;
const zones = options.zones.map((zone) => new ServedZone(zone, wallSeconds(), () => rebuildZones()));
const notifier = new Notifier(options.listen?.host ?? "0.0.0.0");
const responder = new Responder({
  name: options.edge,
  answersPerSecond: options.answersPerSecond,
  // The MAC of DNS server cookies (RFC 7873).
  cookieMac: (text) =>
    createHmac("sha256", options.secret).update(text, "latin1").digest().toString("latin1", 0, 8),
  respondToSignedQuery,
});
let table: RoutingTable | null = null;
let downRegions: ReadonlySet<RegionName> = new Set();
let withdrawn: readonly string[] = [];
const { entrances: edgesByRegion } = options;
const edgeHealth = new EdgeHealth(edgesByRegion, (regions) => {
  downRegions = regions;
  rebuildZones();
});

/** Used only for cookies and signatures, whose age other hosts check with their own clocks. It never selects a response. */
function wallSeconds(): number {
  return Math.floor(Date.now() / 1000);
}

function send(message: FromDnsThread): void {
  parentPort?.postMessage(message);
}

function rebuildZones(): void {
  const avoided = new Set([...downRegions, ...withdrawn]);
  for (const zone of zones) {
    if (table === null || !zone.rebuild(table, avoided, wallSeconds()) || zone.views === null) continue;
    for (const [at, { address }] of zone.config.secondaries.entries()) {
      const key = zone.keys[at];
      if (key) notifier.notify(zone.views.baseZone, address, key);
    }
  }
  responder.setZones(new Map(zones.map(({ origin, views }) => [origin, views])));
  reportState();
}

function reportState(): void {
  send({ kind: "state", counts: { ...responder.counts }, zones: zones.map(({ state }) => state) });
}

function refresh(): void {
  const due = zones.filter((zone) => zone.needsSigning(wallSeconds()));
  for (const zone of due) zone.readFiles(wallSeconds());
  if (due.length > 0 || zones.some((zone) => zone.needsNewSerial(wallSeconds()))) rebuildZones();
  else reportState();
}

function handleMessage(message: ToDnsThread): void {
  if (message.kind === "table") table = message.table;
  else if (message.kind === "withdrawn") withdrawn = message.keys;
  else for (const zone of zones) zone.readFiles(wallSeconds());
  rebuildZones();
}

/** Verifies the TSIG signature of a query, and signs the response. */
function respondToSignedQuery(
  message: string,
  query: Query,
  nowSeconds: number,
  respond: () => string | null,
): string | null {
  const keys = zones.flatMap((zone) => zone.keys);
  const verification = verifyQuery(message, query, keys, nowSeconds, hmac);
  if (verification.kind === "invalid") return verification.answer(writeError(query, rcodes.NOTAUTH));
  const response = respond();
  if (response === null) return null;
  return signMessage(response, verification.key, nowSeconds, hmac, {
    mac: verification.mac,
    isFollowing: false,
  }).message;
}

function respond(message: string, from: string, isTcp: boolean): string | null {
  // Unwrap the address of an IPv4 client on a dual-stack socket.
  const address = from.startsWith("::ffff:") && from.includes(".") ? from.slice(7) : from;
  return responder.answer(message, { address, isTcp, now: monotonicNow(), nowSeconds: wallSeconds() });
}

/** Transfers a whole zone to a client with one of its keys. Any other query is handled as usual. */
function* respondOverTcp(message: string, address: string): Iterable<string> {
  const parsed = readQuery(message);
  const query = parsed.kind === "query" ? parsed.query : null;
  const isTransfer = query?.question.type === types.AXFR || query?.question.type === types.IXFR;
  const zone = isTransfer ? zones.find(({ origin }) => origin === query.question.name) : undefined;
  const verification = query && zone ? verifyQuery(message, query, zone.keys, wallSeconds(), hmac) : null;
  if (
    query === null ||
    zone === undefined ||
    verification?.kind !== "valid" ||
    zone.history.newest === null
  ) {
    const response = respond(message, address, true);
    if (response !== null) yield response;
    return;
  }
  let tsigState = { mac: verification.mac, isFollowing: false };
  for (const part of zone.history.answer(query)) {
    const signed = signMessage(part, verification.key, wallSeconds(), hmac, tsigState);
    tsigState = { mac: signed.mac, isFollowing: true };
    yield signed.message;
  }
}

async function listenAt(address: Address): Promise<Address> {
  const at = await listen(serveStreams(respondOverTcp), address, "DNS");
  await listenForDatagrams(at, (message, from) => respond(message, from, false));
  return at;
}

async function start(): Promise<void> {
  rebuildZones();
  // TCP and UDP use one port. For port 0 the kernel chooses it when TCP listens.
  const at = options.listen && (await listenAt(options.listen));
  for (const other of options.also) await listenAt(other);
  send({ kind: "listening", at });
  if (at) edgeHealth.start();
  setInterval(refresh, reportEveryMs);
}

parentPort?.on("message", handleMessage);
start().catch((error: Error) => send({ kind: "failed", because: error.message }));
