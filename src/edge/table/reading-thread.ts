/**
 * The worker thread of `table-loader.ts`. It parses and verifies a routing table (`read`), reports it as `parsed` or
 * `malformed`, and sends the services that differ from the baseline, the last applied table, in batches.
 */
import { parentPort, workerData } from "node:worker_threads";
import type { RoutingTable, ServiceRoute } from "../../core/model/routing.ts";
import { sha256, verifyTable } from "./signature.ts";
import {
  type ChangedService,
  type FromThread,
  type ThreadOptions,
  type ToThread,
  textOf,
} from "./table-loader.ts";
import { type ParsedTable, TableReader } from "./table-reader.ts";

type Services = RoutingTable["services"];

/** Services per message. Each costs the serving thread 3 to 10 microseconds. */
const servicesPerMessage = 64;

const { keys, base } = workerData as ThreadOptions;
/** The kind of message that requests the next batch of changed services. */
const getChanges = "tell";
const reader = new TableReader();
let lastParsed: ParsedTable | null = null;
let baseline: Services = {};

async function read(bytes: Uint8Array): Promise<FromThread> {
  const outcome = await reader.read(textOf(bytes));
  lastParsed = outcome.kind === "parsed" ? outcome : null;
  if (outcome.kind === "malformed") return outcome;
  const { table, keyId, signature } = outcome.signed;
  const { services, ...head } = table;
  return {
    kind: "parsed",
    head,
    keyId,
    signature,
    names: sameNames(baseline, services) ? null : Object.keys(services),
    changed: outcome.changed.length,
    invalid: keys === null ? "" : verifyTable(outcome.signed, keys, outcome.canonical),
    digest: sha256(outcome.digestInput),
  };
}

function changedFrom(from: number): FromThread {
  const services = lastParsed?.signed.table.services ?? {};
  const names = lastParsed?.changed.slice(from, from + servicesPerMessage) ?? [];
  return {
    kind: "changed",
    services: names.map((name) => changeOf(name, baselineRouteOf(name), services[name] as ServiceRoute)),
  };
}

function baselineRouteOf(name: string): ServiceRoute | null {
  return Object.hasOwn(baseline, name) ? (baseline[name] as ServiceRoute) : null;
}

/** Compares by identity, because the reader reuses the objects of unchanged fields. */
function changeOf(name: string, previous: ServiceRoute | null, route: ServiceRoute): ChangedService {
  if (previous === null) return { name, fields: route, gone: null };
  const previousFields = previous as unknown as Readonly<Record<string, unknown>>;
  const fields = Object.entries(route).filter(
    ([key, field]) => !Object.hasOwn(previousFields, key) || previousFields[key] !== field,
  );
  const removedFields = Object.keys(previous).filter((key) => !Object.hasOwn(route, key));
  return { name, fields: Object.fromEntries(fields), gone: removedFields };
}

function sameNames(one: Services, other: Services): boolean {
  const names = Object.keys(one);
  const others = Object.keys(other);
  return names.length === others.length && names.every((name, at) => name === others[at]);
}

function setBaseline(): void {
  if (!lastParsed) return;
  reader.setBaseline(lastParsed);
  baseline = lastParsed.signed.table.services;
}

async function handleMessage(message: ToThread): Promise<void> {
  if (message.kind === "read") parentPort?.postMessage(await read(message.bytes));
  else if (message.kind === getChanges) parentPort?.postMessage(changedFrom(message.from));
  else setBaseline();
}

async function begin(): Promise<void> {
  await read(base);
  setBaseline();
  parentPort?.postMessage({ kind: "ready" } satisfies FromThread);
}

let queue = begin();
parentPort?.on("message", (message: ToThread) => {
  // An error ends this thread; the serving thread then reads the table itself.
  queue = queue.then(() => handleMessage(message));
});
