/**
 * The current request's context from the edge's headers: mode, epoch, generation, region, level and trace.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { CallState } from "./call-state.ts";
import { processSingleton } from "./shared.ts";
import { readTrace, type Trace } from "./trace-context.ts";

/**
 * The edge's header names. An edge ignores `x-holdfast-*` from clients, so the values are trustworthy if the
 * service is reachable only through edges.
 */
export const edgeFields = {
  requestId: "x-request-id",
  region: "x-holdfast-region",
  edge: "x-holdfast-edge",
  generation: "x-holdfast-generation",
  epoch: "x-holdfast-epoch",
  mode: "x-holdfast-mode",
  level: "x-holdfast-level",
  flags: "x-holdfast-flags",
} as const;

/** Request metadata from the edge. A field is null if the edge is too old to send it, or was bypassed. */
export interface EdgeTold {
  readonly requestId: string | null;
  /** The region that the edge chose, in which this instance runs. */
  readonly region: string | null;
  readonly edge: string | null;
  /** The generation of the routing table that the edge used. */
  readonly generation: number | null;
  /** Highest epoch of the table: `(epoch, generation)` orders tables. */
  readonly epoch: number | null;
  readonly mode: "rw" | "ro" | "static" | null;
  /** The degradation level. At 0 all features are on. */
  readonly level: number | null;
  /** Features that the topology names for that level, on or off. */
  readonly flags: Readonly<Record<string, boolean>> | null;
}

export interface RequestContext extends EdgeTold {
  /** The request's W3C trace context, or null if it is missing or invalid. */
  readonly trace: Trace | null;
}

/** Headers in Node's or the Fetch API's form. */
export type IncomingFields =
  Readonly<Record<string, string | readonly string[] | undefined>> | { get(name: string): string | null };

const storage = processSingleton("context", () => new AsyncLocalStorage<RequestContext>());
const callStates = processSingleton("calls", () => new WeakMap<RequestContext, CallState>());
const listeners = processSingleton("listeners", () => new Set<(context: RequestContext) => void>());

/** Returns the current request's context, or null outside a request. */
export function requestContext(): RequestContext | null {
  return storage.getStore() ?? null;
}

export function callState(): CallState | undefined {
  const context = storage.getStore();
  return context && callStates.get(context);
}

/** Runs `serve`, and all asynchronous work that it starts, in the context from these headers. */
export function runInContext<T>(fields: IncomingFields, serve: () => T): T {
  const context = readContext(fields);
  const calls = CallState.of(readerOf(fields));
  if (calls !== null) callStates.set(context, calls);
  for (const listener of listeners) listener(context);
  return storage.run(context, serve);
}

/** Calls `listener` at the start of each request. Returns a function that unsubscribes. */
export function onRequestContext(listener: (context: RequestContext) => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

function readContext(fields: IncomingFields): RequestContext {
  const get = readerOf(fields);
  const mode = get(edgeFields.mode);
  return {
    requestId: get(edgeFields.requestId),
    region: get(edgeFields.region),
    edge: get(edgeFields.edge),
    generation: countOf(get(edgeFields.generation)),
    epoch: countOf(get(edgeFields.epoch)),
    mode: mode === "rw" || mode === "ro" || mode === "static" ? mode : null,
    level: countOf(get(edgeFields.level)),
    flags: flagsOf(get(edgeFields.flags)),
    trace: readTrace(get("traceparent"), get("tracestate")),
  };
}

export function readerOf(fields: IncomingFields): (name: string) => string | null {
  if (isWeb(fields)) return (name) => fields.get(name);
  // Node joins repeated values of the headers that are read here.
  return (name) => fields[name]?.toString() ?? null;
}

function isWeb(fields: IncomingFields): fields is { get(name: string): string | null } {
  return typeof fields.get === "function";
}

function countOf(text: string | null): number | null {
  return text !== null && /^\d{1,15}$/.test(text) ? Number(text) : null;
}

/** A bounded cache of parsed headers. Edges send the same value for hours. */
const flagsCache = new Map<string, Readonly<Record<string, boolean>> | null>();

/**
 * A dictionary of booleans (RFC 9651): `lite=?1, recommendations=?0, search`. Returns null if it is
 * malformed.
 */
function flagsOf(text: string | null): Readonly<Record<string, boolean>> | null {
  if (text === null) return null;
  const known = flagsCache.get(text);
  if (known !== undefined) return known;
  const members = text.split(",").map((member) => /^ *([a-z*][a-z0-9_.*-]*)(?:=\?([01]))? *$/.exec(member));
  const flags = members.every((member) => member !== null)
    ? Object.fromEntries(members.map((member) => [member[1] as string, member[2] !== "0"]))
    : null;
  if (flagsCache.size >= 100) flagsCache.clear();
  flagsCache.set(text, flags);
  return flags;
}
