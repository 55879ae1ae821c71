/**
 * The response cache. The edge serves stale responses when no service responds (TABLE-5: stale content is better than an
 * error), and fresh ones to save a request, if `cache` is on.
 *
 * The cache is limited in bytes and evicts the least recently used entry first. The core decides what may be stored and
 * served (`core/traffic/stale`, `core/traffic/freshness`).
 */
import { type Freshness, freshnessOf, mayReuse } from "../../core/traffic/freshness.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import {
  type Directives,
  type Keeping,
  mayKeep,
  mayServe,
  parseCacheControl,
} from "../../core/traffic/stale.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { copied, listOf, valuesOf, without } from "../clients/fields.ts";
import { fitToRequest, isConditional, type KeptAnswer, updateFields, validatorsOf } from "./kept-answer.ts";

/** 64 MiB: a thousand responses of the largest size that arrives in one piece. */
export const staleBytesMax = 64 * 1024 * 1024;
/** Memory overhead of one entry beyond its strings, such as its map slot and objects. */
const entryBytes = 512;
/** Responses per path that vary by request headers. A response with more variants varies by too many values to be worth caching. */
const variantsMax = 16;
/** Hash slots for invalidation numbers. A collision only causes one response not to be stored. */
const changePlaces = 16_384;
/** Statuses that never replace a cached response: range responses, failed preconditions, and 304. */
const partialStatuses: ReadonlySet<number> = new Set([206, 304, 412, 416]);

/** RFC 9111 section 3.5: directives that let a shared cache store the response to a request with `Authorization`. */
const forAll = ["public", "s-maxage", "must-revalidate"];

export interface Kept {
  readonly status: number;
  /** Without the `Age` field. */
  readonly headers: readonly string[];
  readonly body: Buffer | null;
  readonly region: string;
  /** How long the response may replace an error; null: never. */
  readonly keeping: Keeping | null;
  /** How long the response counts as fresh; null: never. */
  readonly freshness: Freshness | null;
  readonly keptAt: number;
  /** Whether requests with `Authorization` get it too. By default they do not, because their response may differ. */
  readonly isForAll: boolean;
  /** The request headers that the response varies by, with their values. */
  readonly vary: readonly (readonly [name: string, value: string])[];
  readonly bytes: number;
}

export interface AskedFor {
  readonly service: string;
  readonly method: string;
  readonly path: string;
  readonly headers: readonly string[];
  /** The cache's invalidation count (`changes`) before the request was sent. */
  readonly since: number;
}

interface Answer {
  readonly status: number;
  readonly headers: readonly string[];
  readonly body: Buffer | null;
}

export type Reused =
  | {
      readonly kind: "answer";
      readonly region: string;
      readonly answer: KeptAnswer;
      /** Not null: refresh the response in the background with these conditions. */
      readonly refresh: Conditions | null;
    }
  /** Send the request with these conditions added, to revalidate the cached response. */
  | ({ readonly kind: "validate"; readonly region: string } & Conditions);

export interface Conditions {
  readonly kept: Kept;
  readonly conditions: readonly string[];
}

export class StaleStore {
  readonly #edge: string;
  /** Whether the cache also serves responses while the service is healthy. */
  readonly #reuses: boolean;
  readonly #bytesMax: number;
  readonly #kept = new Map<string, readonly Kept[]>();
  readonly #refreshing = new Set<Kept>();
  /** The number of the last invalidation, indexed by the hash of the key. */
  readonly #changedAt = new Float64Array(changePlaces);
  #changes = 0;
  #bytes = 0;
  /** Called with the keys that a write made invalid, because other processes may have cached them too. */
  onChange: (keys: readonly string[]) => void = () => undefined;

  constructor(edge: string, reuses: boolean, bytesMax = staleBytesMax) {
    this.#edge = edge;
    this.#reuses = reuses;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The number of invalidations so far. */
  get changes(): number {
    return this.#changes;
  }

  /** Stores the complete response to a GET, if the rules permit it. */
  keep(asked: AskedFor, answer: Answer, region: string, staleMaxMs: number): void {
    if (500 <= answer.status || partialStatuses.has(answer.status)) return;
    // RFC 9111 section 5.2.1.5.
    if (directivesOf(asked.headers).has("no-store")) return;
    const key = keyOf(asked);
    // The response may be older than a write that was made meanwhile.
    if (asked.since < (this.#changedAt[placeOf(key)] as number)) return;
    const others = (this.#kept.get(key) ?? []).filter((kept) => !isFor(kept, asked));
    const kept = this.#toKeep(key, asked, answer, region, staleMaxMs);
    // A response to an authorized request says nothing about the response for others.
    if (kept === null && isSomebody(asked)) return;
    this.#put(key, kept === null ? others : [kept, ...others.slice(0, variantsMax - 1)]);
  }

  #toKeep(key: string, asked: AskedFor, answer: Answer, region: string, staleMaxMs: number): Kept | null {
    const { status, headers } = answer;
    const vary = listOf(valuesOf(headers, "vary"));
    const facts = {
      status,
      cacheControl: directivesOf(headers),
      setsCookie: valuesOf(headers, "set-cookie").length > 0,
      authorized: isSomebody(asked),
      vary,
      expires: valuesOf(headers, "expires"),
      date: valuesOf(headers, "date"),
      lastModified: valuesOf(headers, "last-modified"),
      age: valuesOf(headers, "age"),
    };
    const keeping = mayKeep(facts, staleMaxMs);
    const freshness = this.#reuses ? freshnessOf(facts, Date.now(), staleMaxMs) : null;
    if (keeping === null && freshness === null) return null;
    const own = copied(without(headers, "age"));
    // A service may redirect http to https. Served to an https client, that response would cause a redirect loop.
    const names = [...vary, "x-forwarded-proto"];
    const values = copied(names.map((name) => varyingBy(asked, name)));
    const texts = [key, ...own, ...names, ...values].reduce((sum, text) => sum + text.length, 0);
    return {
      status,
      headers: own,
      // Copied, because a small body is a slice of a 64 KB buffer and would keep all of it in memory.
      body: answer.body === null ? null : Buffer.from(answer.body),
      region,
      keeping,
      freshness,
      keptAt: monotonicNow(),
      isForAll: forAll.some((each) => facts.cacheControl.has(each)),
      vary: names.map((name, at) => [name, values[at] ?? ""]),
      bytes: entryBytes + texts + (answer.body?.length ?? 0),
    };
  }

  /** Finds a response that may replace an error; null: there is none, or it may not be served. */
  find(asked: AskedFor, staleMaxMs: number, because: string): KeptAnswer | null {
    const kept = this.#lookUp(asked);
    if (!kept?.keeping) return null;
    const said = directivesOf(asked.headers);
    const verdict = mayServe(kept.keeping, kept.keptAt, monotonicNow(), said, staleMaxMs);
    if (verdict.kind === "refuse") return null;
    return this.#answer(kept, verdict, "hit", `; detail="${because.replaceAll('"', "'")}"`);
  }

  /** Finds a response to use while the service is healthy; null: send the request as usual. */
  reuse(asked: AskedFor): Reused | null {
    const kept = this.#reuses ? this.#lookUp(asked) : null;
    if (!kept?.freshness) return null;
    const reuse = mayReuse(kept.freshness, kept.keptAt, monotonicNow(), requestDirectives(asked.headers));
    if (reuse.kind === "ask") return null;
    const conditions = validatorsOf(kept.headers);
    if (reuse.kind === "use") {
      const answer = fitToRequest(this.#answer(kept, reuse, "hit"), asked.headers, asked.method);
      if (answer === null) return null;
      const refreshes = reuse.refresh && asked.method === "GET" && !isConditional(asked.headers);
      return {
        kind: "answer",
        region: kept.region,
        answer,
        refresh: refreshes ? { kept, conditions } : null,
      };
    }
    // Conditional and range requests go to the service unchanged.
    if (conditions.length === 0 || asked.method !== "GET" || isConditional(asked.headers)) return null;
    return { kind: "validate", region: kept.region, kept, conditions };
  }

  /** A 304 of the service makes the cached response fresh again. */
  validated(kept: Kept, asked: AskedFor, headers: readonly string[], staleMaxMs: number): KeptAnswer {
    const { status, body, region } = kept;
    const updated = updateFields(kept.headers, headers);
    this.keep(asked, { status, headers: updated, body }, region, staleMaxMs);
    const told = { ageMs: 0, ttlMs: kept.freshness?.freshForMs ?? 0 };
    return this.#answer({ ...kept, headers: without(updated, "age") }, told, "fwd=stale; fwd-status=304");
  }

  /** False: a refresh of this response is already running. */
  beginRefresh(kept: Kept): boolean {
    if (this.#refreshing.has(kept)) return false;
    this.#refreshing.add(kept);
    return true;
  }

  endRefresh(kept: Kept): void {
    this.#refreshing.delete(kept);
  }

  /**
   * Drops the responses for a URL after a write (RFC 9111 section 4.4), and those for the URLs in its `Location` and
   * `Content-Location` on the same host.
   */
  invalidate(asked: AskedFor, headers: readonly string[], staleMaxMs: number): void {
    const keys = [keyOf(asked)];
    const host = valuesOf(asked.headers, "host")[0] ?? "";
    for (const to of [...valuesOf(headers, "location"), ...valuesOf(headers, "content-location")]) {
      const url = URL.parse(to, `http://${host}${asked.path}`);
      if (url?.host === host) keys.push(keyOf({ ...asked, path: url.pathname + url.search }));
    }
    this.forget(keys);
    // Otherwise no process caches responses of this service.
    if (staleMaxMs > 0) this.onChange(keys);
  }

  /** Drops the responses for `keys`. Responses to requests that are already in flight will not be stored either. */
  forget(keys: readonly string[]): void {
    this.#changes++;
    for (const key of keys) {
      this.#changedAt[placeOf(key)] = this.#changes;
      this.#put(key, []);
    }
  }

  #lookUp(asked: AskedFor): Kept | null {
    if (asked.method !== "GET" && asked.method !== "HEAD") return null;
    const key = keyOf(asked);
    const all = this.#kept.get(key);
    const kept = all?.find((each) => isFor(each, asked) && (each.isForAll || !isSomebody(asked)));
    if (!all || !kept) return null;
    // Moves the entry to the end, as the most recently used.
    this.#kept.delete(key);
    this.#kept.set(key, all);
    return kept;
  }

  /** `how` and `more` are parts of `Cache-Status` (RFC 9211). */
  #answer(
    kept: Kept,
    { ageMs, ttlMs }: { ageMs: number; ttlMs: number },
    how: string,
    more = "",
  ): KeptAnswer {
    const { status, body, region } = kept;
    const cacheStatus = `${this.#edge}; ${how}; ttl=${Math.round(ttlMs / 1000)}${more}`;
    const headers = [...kept.headers, "age", String(Math.floor(ageMs / 1000)), "cache-status", cacheStatus];
    return { status, headers, body, region };
  }

  #put(key: string, all: readonly Kept[]): void {
    for (const { bytes } of this.#kept.get(key) ?? []) this.#bytes -= bytes;
    this.#kept.delete(key);
    if (all.length === 0) return;
    this.#kept.set(key, all);
    for (const { bytes } of all) this.#bytes += bytes;
    for (const oldest of this.#kept.keys()) {
      if (this.#bytes <= this.#bytesMax) break;
      this.#put(oldest, []);
    }
  }
}

function isFor(kept: Kept, asked: AskedFor): boolean {
  return kept.vary.every(([name, value]) => varyingBy(asked, name) === value);
}

/** RFC 9111 section 4.1: several fields of one name form one list, in which white space has no meaning. */
function varyingBy({ headers }: AskedFor, name: string): string {
  return valuesOf(headers, name)
    .join(",")
    .replaceAll(/[ \t]*,[ \t]*/g, ",");
}

function isSomebody({ headers }: AskedFor): boolean {
  return valuesOf(headers, "authorization").length > 0;
}

function keyOf({ service, path, headers }: AskedFor): string {
  return `${service} ${valuesOf(headers, "host")[0] ?? ""} ${path}`;
}

function placeOf(key: string): number {
  return hashOf(key) % changePlaces;
}

function directivesOf(headers: readonly string[]): Directives {
  return parseCacheControl(valuesOf(headers, "cache-control").join(", "));
}

/** RFC 9111 section 5.4: `Pragma: no-cache` counts if there is no `Cache-Control`. */
function requestDirectives(headers: readonly string[]): Directives {
  const said = directivesOf(headers);
  if (said.size > 0 || !valuesOf(headers, "pragma").includes("no-cache")) return said;
  return new Map([["no-cache", ""]]);
}
