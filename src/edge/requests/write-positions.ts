/**
 * Carries the positions of a user's last writes: in cookies between the user and the first edge, and in `x-holdfast-positions` between
 * services (OWNWRITES-6). That header lists `STORE=VALUE`, with the value of a cookie, or `none` if the user has not written lately.
 * A data store may appear several times, so that a service can simply append what its calls return.
 */
import type { WalPosition } from "../../core/model/database/lsn.ts";
import type { StoreName } from "../../core/model/id.ts";
import type { StoreRoute } from "../../core/model/routing.ts";
import { carriesCookies, sharedCookieScope } from "../../core/traffic/distance/own-writes.ts";
import type { Responder } from "../clients/responder.ts";
import { callFields } from "./call-context.ts";
import { DelayedResponder } from "./delayed-responder.ts";
import type { ExchangeScope } from "./exchange-context.ts";

interface LastWrite {
  readonly position: WalPosition | "unknown" | "none";
  /** Whether the user is known to have written. */
  readonly hasWritten: boolean;
}

/** Null for an unknown position. */
type Written = readonly [StoreName, WalPosition | null];

export function lastWriteOf(scope: ExchangeScope, store: StoreName): LastWrite {
  const { caller, call, upstream } = scope.request;
  const cookie = scope.context.positionCookies.parse(store, upstream.headers);
  const passed = caller && positionIn(scope, caller.positions, store);
  const hasWritten = cookie !== null || (passed !== null && passed !== "none");
  // A WebSocket or a gRPC call may carry writes, for which no response returns a position.
  if (call !== null || upstream.webSocketKey) return { position: "unknown", hasWritten };
  if (caller !== null) return { position: passed ?? "unknown", hasWritten };
  return { position: carriesCookies(upstream.headers) ? (cookie ?? "none") : "unknown", hasWritten };
}

/** A cached response may then lack the user's write, even if only a callee has the data store. */
export function hasWrittenInGraph(scope: ExchangeScope): boolean {
  return trackedStoresOf(scope).some((store) => lastWriteOf(scope, store).hasWritten);
}

/**
 * The header that the service passes on to its callees. An unsafe request gets no position, because its own writes would outdate it.
 * They would also outdate one that a call returns, so the service's own data stores are `unknown`.
 */
export function positionsForCalls(scope: ExchangeScope): readonly string[] {
  const entries = trackedStoresOf(scope).flatMap((store) => {
    if (!scope.request.safe)
      return scope.backend.route.dataStores.includes(store) ? entryOf(scope, [store, null]) : [];
    const { position, hasWritten } = lastWriteOf(scope, store);
    if (typeof position !== "string") return entryOf(scope, [store, position]);
    return position === "none" || hasWritten ? `${store}=${position}` : [];
  });
  return entries.length === 0 ? [] : [callFields.positions, entries.join()];
}

/** OWNWRITES-1. Adds the positions whatever the status is, because a request that fails may have committed. */
export function withWritePositions(
  scope: ExchangeScope,
  responder: Responder,
  wasSent: () => boolean,
): Responder {
  const { context, backend, request } = scope;
  if (request.safe || request.call !== null) return responder;
  const stores = writtenStoresOf(scope);
  if (stores.length === 0) return responder;
  // A client with a token is not made to wait for a position that it may never send back, and no client waits for an optional callee.
  const needsPosition = Boolean(request.caller?.chain) || carriesCookies(request.upstream.headers);
  const awaited = needsPosition ? stores.filter((name) => backend.neededStores.includes(name)) : [];
  for (const writer of awaited.flatMap((name) => backend.table.stores[name]?.writer ?? []))
    context.positions.prepare(writer);
  const fields = async (headers: readonly string[], isComplete: () => Promise<boolean>) => {
    const isStreaming = 0 < awaited.length && !(await isComplete());
    const written = stores.map(async (name): Promise<Written> => {
      if (!awaited.includes(name)) return [name, null];
      const position = isStreaming ? null : await primaryPosition(scope, backend.table.stores[name]);
      context.counters.positionCookie(backend.name, position !== null);
      return [name, position];
    });
    return responseFields(scope, await Promise.all(written), headers, isStreaming);
  };
  return new DelayedResponder(responder, (...response) => (wasSent() ? fields(...response) : null));
}

/** Removes the header from a service's response, and returns its value. */
export function takePositions(headers: string[]): string {
  const values: string[] = [];
  for (let at = headers.length - 2; 0 <= at; at -= 2)
    if (headers[at]?.toLowerCase() === callFields.positions) values.push(headers.splice(at, 2)[1] as string);
  return values.join();
}

/** Passes the positions that a service has returned on to its client, except those that the edge reads itself. */
export function calleePositionFields(
  scope: ExchangeScope,
  list: string,
  headers: readonly string[],
): readonly string[] {
  const covered = scope.request.safe ? [] : writtenStoresOf(scope);
  const written = Object.entries(scope.backend.table.stores).flatMap(([store, { localReads }]): Written[] => {
    const position = localReads && !covered.includes(store) ? positionIn(scope, list, store) : null;
    return position === null || position === "none"
      ? []
      : [[store, position === "unknown" ? null : position]];
  });
  return written.length === 0 ? [] : responseFields(scope, written, headers, false);
}

/** A call gets the cookies too, because a gateway may pass only those on. */
function responseFields(
  scope: ExchangeScope,
  written: readonly Written[],
  headers: readonly string[],
  isStreaming: boolean,
): readonly string[] {
  const { context, backend, request } = scope;
  const sharedScope = sharedCookieScope(request.upstream.headers, headers);
  const cookies = written.flatMap(([store, position]) => {
    const maxAgeMs = backend.table.stores[store]?.localReads?.cookieMaxAgeMs ?? 0;
    return context.positionCookies.format(store, position, { maxAgeMs, isStreaming, sharedScope });
  });
  if (request.caller === null) return cookies;
  return [...cookies, callFields.positions, written.map((one) => entryOf(scope, one)).join()];
}

function entryOf({ context }: ExchangeScope, [store, position]: Written): string {
  return `${store}=${context.positionCookies.encode(store, position)}`;
}

/** Returns null if the list does not name the data store. */
function positionIn(
  { context }: ExchangeScope,
  list: string,
  store: StoreName,
): LastWrite["position"] | null {
  const entries = list.split(",").map((entry) => entry.trim().split("="));
  const values = entries.flatMap(([name, value = ""]) => (name === store ? value : []));
  if (values.length === 0) return null;
  return (
    context.positionCookies.latestOf(
      store,
      values.filter((value) => value !== "none"),
    ) ?? "none"
  );
}

/** The data stores that a service of the graph, or its callees, may read from a standby. */
function trackedStoresOf({ backend: { route, table, neededStores } }: ExchangeScope): readonly StoreName[] {
  if (route.graph === undefined) return [];
  return [...neededStores, ...route.graph.optionalStores].filter((name) => table.stores[name]?.localReads);
}

function writtenStoresOf(scope: ExchangeScope): readonly StoreName[] {
  if (scope.backend.route.graph !== undefined) return trackedStoresOf(scope);
  const own = storeNameOf(scope);
  return own !== null && scope.backend.table.stores[own]?.localReads ? [own] : [];
}

/** Returns null if the service has no `readYourWrites`. */
export function storeNameOf({ backend: { route } }: ExchangeScope): StoreName | null {
  return route.traffic?.balance?.readYourWrites ? (route.dataStores[0] ?? null) : null;
}

export async function primaryPosition(
  { context }: ExchangeScope,
  store: StoreRoute | undefined,
): Promise<WalPosition | null> {
  const reading = store?.writer ? await context.positions.read(store.writer) : null;
  return reading?.position?.isPrimary ? reading.position : null;
}
