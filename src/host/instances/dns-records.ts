/**
 * Repeatedly resolves one DNS name to service instances.
 *
 * - DISCOVER-1. A failed or unresponsive DNS server changes nothing: each query keeps its last response.
 * - DISCOVER-2. After an empty response, a name keeps its records for `emptyForMs`. DNS servers also send
 *   such responses while they start, or after losing their data source.
 */
import { lookup, Resolver } from "node:dns/promises";
import { urlOf } from "../../core/model/address.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { type Instance, type InstanceSource, serverNameOf } from "../../core/model/traffic/instances.ts";

/**
 * With a longer time, requests may reach a reassigned address. With a shorter one, a DNS server's restart
 * empties a region.
 */
const emptyForMs: SpanMs = 30_000;
const queryTimeoutMs: SpanMs = 1000;
/** Further records are ignored. Each instance costs a health check per second. */
const instancesMax = 1000;
/** RFC 2782 gives records with weight 0 "a very small chance" beside others, and equal chances among themselves. */
const weightMin = 0.01;
const noRecords: ReadonlySet<unknown> = new Set(["ENOTFOUND", "ENODATA"]);

interface Server {
  readonly name: string;
  readonly port: number;
  readonly weight: number;
  readonly priority: number;
}

interface CachedRecords {
  readonly records: readonly unknown[];
  readonly emptySince: InstantMs | null;
}

export class DnsRecords {
  readonly #source: InstanceSource;
  /** The last response to each query. */
  #known = new Map<string, CachedRecords>();
  /** Why the last lookup was incomplete, or "" if it was complete. */
  problem = "";

  constructor(source: InstanceSource) {
    this.#source = source;
  }

  /** Returns null if DNS has failed and nothing is cached. Never rejects. Calls must not overlap. */
  async instances(now: InstantMs): Promise<readonly Instance[] | null> {
    const { discover, nameservers, healthPath, weight } = this.#source;
    const url = new URL(this.#source.url);
    // A new resolver reads resolv.conf again, and has no cache that would outlast a change.
    const resolver = new Resolver({ timeout: queryTimeoutMs, tries: 2 });
    if (nameservers) resolver.setServers(nameservers);
    const round = new Round(this.#known, now);
    const addressesOf = async (name: string): Promise<readonly string[]> => {
      // As other programs of the host do it, with /etc/hosts and search domains.
      if (!nameservers && discover === "addresses")
        return round.ask(name, async () => (await lookup(name, { all: true })).map(({ address }) => address));
      const v4 = round.ask(`A ${name}`, () => resolver.resolve4(name));
      const v6 = round.ask(`AAAA ${name}`, () => resolver.resolve6(name));
      return [...(await v4), ...(await v6)];
    };
    const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
    const servers: readonly Server[] =
      discover === "srv"
        ? await round.ask(`SRV ${url.hostname}`, () => resolver.resolveSrv(url.hostname))
        : [{ name: url.hostname, port, weight: 1, priority: 0 }];
    // The target "." says that the service is not offered.
    const offered = servers.filter((one) => one.name !== "" && one.port > 0).slice(0, instancesMax);
    const meanWeight = offered.reduce((sum, one) => sum + (one.weight || weightMin), 0) / offered.length;
    const best = Math.min(...offered.map(({ priority }) => priority));
    const found = offered.map(async (server) =>
      (await addressesOf(server.name)).map((host) => ({
        url: urlOf({ host, port: server.port }).replace("http:", url.protocol),
        serverName: serverNameOf(this.#source),
        healthPath,
        weight: (weight * (server.weight || weightMin)) / meanWeight,
        priority: server.priority - best,
      })),
    );
    // DNS servers rotate their records, which is no change.
    const all = (await Promise.all(found)).flat().sort((a, b) => (a.url < b.url ? -1 : 1));
    this.#known = round.next;
    this.problem = round.problem || (all.length === 0 ? `${url.hostname} has no DNS records` : "");
    return all.length === 0 && round.isUnknown ? null : all.slice(0, instancesMax);
  }
}

/** The queries of one lookup. */
class Round {
  readonly #before: ReadonlyMap<string, CachedRecords>;
  readonly #now: InstantMs;
  readonly next = new Map<string, CachedRecords>();
  problem = "";
  /** Whether a query failed without a cached response. */
  isUnknown = false;

  constructor(before: ReadonlyMap<string, CachedRecords>, now: InstantMs) {
    this.#before = before;
    this.#now = now;
  }

  async ask<T>(query: string, resolve: () => Promise<readonly T[]>): Promise<readonly T[]> {
    const before = this.#before.get(query);
    let known = before;
    try {
      known = { records: await resolve(), emptySince: null };
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (noRecords.has(code)) {
        // DISCOVER-2
        const emptySince = before?.emptySince ?? this.#now;
        known = { records: this.#now < emptySince + emptyForMs ? (before?.records ?? []) : [], emptySince };
        if (known.records.length > 0) this.problem = message;
      } else this.problem = message;
    }
    // DISCOVER-1
    if (known) this.next.set(query, known);
    else this.isUnknown = true;
    return (known?.records ?? []) as readonly T[];
  }
}
