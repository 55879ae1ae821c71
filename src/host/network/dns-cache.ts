/**
 * A DNS cache that keeps resolving names while DNS servers are down.
 *
 * - NAMES-1. A cached name resolves immediately and is refreshed in the background, so no connection of a
 *   failover waits for DNS. If a host has moved, connections to it fail until the next refresh, for at most a
 *   minute.
 * - NAMES-2. At most two lookups run concurrently, and only one per name. A hung lookup occupies one of
 *   libuv's four threads, which also write files.
 * - NAMES-3. The cache is stored on disk, for a process that starts during a DNS outage.
 * - NAMES-4. A starting process briefly waits for DNS before it uses a stored address. Its own host may have
 *   moved, and it would exit because it cannot listen, each time before it has learned the new address.
 *
 * It replaces `dns.lookup`, which Node uses for all connections, so it covers every client.
 */

import dns, { type LookupAddress, type LookupAllOptions, type LookupOptions } from "node:dns";
import { isIP } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";
import { BoundedMap } from "../bounded.ts";
import { readFileIfAny, replaceFile } from "../files/atomic-file.ts";

export type Resolve = (
  host: string,
  options: LookupAllOptions,
  respond: (error: Error | null, addresses: readonly LookupAddress[]) => void,
) => void;

type Callback = (error: Error | null, address: string | LookupAddress[], family?: number) => void;

/** The cache file, in the directory for a process's state. */
export const dnsCacheFile = "names.json";

/** NAMES-1. The pause before a name is refreshed, which is long enough for any DNS server. */
const refreshEveryMs: SpanMs = 60_000;
/** NAMES-2 */
const concurrentLookupsMax = 2;
/** NAMES-4. One wait for all names, and shorter than the 300 ms for which PostgreSQL's settings wait. */
const confirmWithinMs: SpanMs = 250;
/** Discovered instances keep bringing new names. */
const namesMax = 4096;

type Waiting = (error: Error | null) => void;

export class DnsCache {
  readonly #resolve: Resolve;
  readonly #file: string | null;
  readonly #known = new BoundedMap<string, readonly LookupAddress[]>(namesMax);
  /** NAMES-4. The names from the file that DNS has not confirmed yet. */
  readonly #unconfirmed = new Set<string>();
  #confirming: Promise<void> | null = null;
  /** The callers that wait for each lookup in progress. */
  readonly #pendingLookups = new Map<string, Waiting[]>();
  readonly #queue: (() => void)[] = [];
  #activeLookups = 0;

  /** Persists to `file` (NAMES-3), unless it is null. An unreadable file counts as missing. */
  constructor(file: string | null, resolve: Resolve) {
    this.#resolve = resolve;
    this.#file = file;
    for (const [host, addresses] of Object.entries(file === null ? {} : readCacheFile(file))) {
      this.#known.set(host, addresses);
      this.#unconfirmed.add(host);
    }
  }

  /** Resolves the names now, so that they are cached before an outage. */
  learn(hosts: Iterable<string>): void {
    for (const host of hosts) if (isIP(host) === 0) this.#refresh(host);
  }

  /** The same interface as `dns.lookup`. */
  readonly lookup = (
    host: string,
    lookupOptions: LookupOptions | number | Callback,
    callback?: Callback,
  ): void => {
    const respond = (callback ?? lookupOptions) as Callback;
    const options: LookupOptions = typeof lookupOptions === "object" ? lookupOptions : {};
    const family = familyOf(typeof lookupOptions === "number" ? lookupOptions : options.family);
    const isAll = options.all === true;
    if (isIP(host) !== 0) return deliver(respond, [{ address: host, family: isIP(host) }], isAll);

    const known = this.#known.get(host);
    const decide = (addresses: readonly LookupAddress[] = [], error: Error | null = null): void => {
      const matching = addresses.filter((one) => family === 0 || one.family === family);
      if (matching.length > 0) deliver(respond, matching, isAll);
      else respond(error ?? notFound(host), isAll ? [] : "");
    };
    if (known && this.#unconfirmed.has(host)) {
      this.#confirming ??= sleep(confirmWithinMs).then(() => this.#unconfirmed.clear());
      const refreshed = new Promise((resolve) => this.#refresh(host, resolve));
      void Promise.race([refreshed, this.#confirming]).then(() =>
        setImmediate(decide, this.#known.get(host) ?? known),
      );
    } else if (known) {
      this.#refresh(host);
      setImmediate(decide, known);
    } else this.#refresh(host, (error) => decide(this.#known.get(host), error));
  };

  #refresh(host: string, onDone?: Waiting): void {
    const pending = this.#pendingLookups.get(host);
    const waiting = pending ?? [];
    if (onDone) waiting.push(onDone);
    if (pending) return;
    this.#pendingLookups.set(host, waiting);
    const begin = (): void => {
      this.#activeLookups++;
      this.#resolve(host, { all: true }, (error, addresses) => {
        this.#activeLookups--;
        this.#pendingLookups.delete(host);
        this.#unconfirmed.delete(host);
        if (!error && addresses.length > 0) this.#remember(host, addresses);
        for (const one of waiting) one(error);
        this.#queue.shift()?.();
      });
    };
    if (this.#activeLookups < concurrentLookupsMax) begin();
    else this.#queue.push(begin);
  }

  #remember(host: string, addresses: readonly LookupAddress[]): void {
    // DNS servers rotate the order of addresses.
    const setOf = (all: readonly LookupAddress[] = []) =>
      all
        .map(({ address }) => address)
        .toSorted()
        .join();
    const isNew = setOf(this.#known.get(host)) !== setOf(addresses);
    this.#known.set(host, addresses);
    if (!isNew || this.#file === null) return;
    try {
      replaceFile(this.#file, `${JSON.stringify(Object.fromEntries(this.#known), null, 2)}\n`);
    } catch {
      // If the disk is full, only the next start lacks the names; this connection is unaffected.
    }
  }
}

/** Installs the cache for all connections of this process. `hosts`: names and addresses that it may need. */
export function installDnsCache(file: string | null, hosts: Iterable<string>): void {
  const systemLookup = dns.lookup;
  const names = new DnsCache(file, (host, options, respond) => systemLookup(host, options, respond));
  const all = new Set(hosts);
  names.learn(all);
  setInterval(() => names.learn(all), refreshEveryMs).unref();
  dns.lookup = names.lookup as typeof dns.lookup;
}

/** A command times out sooner than a lookup at an unresponsive DNS server. */
const fallbackAfterMs: SpanMs = 500;

/** For commands: falls back to the local agent's cache file if DNS fails or is slow. */
export function loadDnsCache(file: string): void {
  const systemLookup = dns.lookup;
  const cached = readCacheFile(file);
  if (Object.keys(cached).length === 0) return;
  const lookup = (host: string, lookupOptions: LookupOptions, callback: Callback): void => {
    const known = cached[host];
    if (known === undefined) return systemLookup(host, lookupOptions, callback as never);
    let isAnswered = false;
    const respond = (...given: Parameters<Callback>) => {
      clearTimeout(timer);
      if (!isAnswered) callback(...given);
      isAnswered = true;
    };
    const useCached = () => deliver(respond, known, lookupOptions.all === true);
    const timer = setTimeout(useCached, fallbackAfterMs);
    systemLookup(host, lookupOptions, ((...given: Parameters<Callback>) =>
      given[0] ? useCached() : respond(...given)) as never);
  };
  dns.lookup = lookup as typeof dns.lookup;
}

function readCacheFile(file: string): Readonly<Record<string, readonly LookupAddress[]>> {
  try {
    const cached: unknown = JSON.parse(readFileIfAny(file) ?? "{}");
    return Object.fromEntries(
      Object.entries(cached as object).filter(
        ([, addresses]) =>
          Array.isArray(addresses) && addresses.every((one) => isIP(one?.address) === one?.family),
      ),
    );
  } catch {
    return {};
  }
}

function familyOf(family: LookupOptions["family"]): number {
  return family === "IPv4" ? 4 : family === "IPv6" ? 6 : (family ?? 0);
}

function deliver(respond: Callback, addresses: readonly LookupAddress[], isAll: boolean): void {
  const [first] = addresses;
  if (isAll) respond(null, [...addresses]);
  else respond(null, first?.address ?? "", first?.family);
}

function notFound(host: string): Error {
  return Object.assign(new Error(`no address of ${host} is known`), { code: "ENOTFOUND", hostname: host });
}
