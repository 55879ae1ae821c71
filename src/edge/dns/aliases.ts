/**
 * Resolves DNS aliases: names in the zone that take the addresses of an external host. The addresses are refreshed
 * periodically, and kept if a lookup fails.
 */
import { Resolver } from "node:dns/promises";
import { parseName, type WireName } from "../../core/dns/name.ts";
import { addressBytes, types } from "../../core/dns/record.ts";
import type { ZoneRecord } from "../../core/dns/zone-file.ts";

/** Lookups before an unresolved host is treated as having no addresses. */
const initialLookupsMax = 10;
const refreshEveryMs = 30_000;
/** Interval until every host has been found once. */
const initialRetryMs = 1000;
/** A resolver may keep an address for about as long as a change takes to reach this edge. */
const ttlSeconds = 30;

export class Aliases {
  readonly #names: readonly (readonly [name: WireName, host: string])[];
  readonly #onChange: () => void;
  readonly #resolver: Resolver;
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;
  readonly #recordsByName = new Map<WireName, readonly ZoneRecord[]>();
  /** Whether all hosts were found, or looked up often enough. */
  isReady = false;
  #lookups = 0;

  constructor(
    aliases: Readonly<Record<string, string>>,
    origin: WireName,
    onChange: () => void,
    resolver = new Resolver({ timeout: 2000, tries: 2 }),
  ) {
    this.#resolver = resolver;
    this.#names = Object.entries(aliases).map(([label, host]) => [parseName(label, origin) ?? origin, host]);
    this.#onChange = onChange;
    void this.refresh();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) clearTimeout(this.#timer);
  }

  get records(): readonly ZoneRecord[] {
    return [...this.#recordsByName.values()].flat();
  }

  /** Looks up all hosts now, and then periodically. */
  async refresh(): Promise<void> {
    const previous = JSON.stringify(this.records);
    await Promise.all(this.#names.map(([name, host]) => this.#lookUp(name, host)));
    const isComplete = this.#recordsByName.size === this.#names.length;
    // The resolver may start after this edge, and secondaries would then get a zone without the aliases.
    const becameReady = !this.isReady && (isComplete || initialLookupsMax <= ++this.#lookups);
    this.isReady ||= becameReady;
    if (becameReady || JSON.stringify(this.records) !== previous) this.#onChange();
    if (this.#timer) clearTimeout(this.#timer);
    if (!this.#isClosed)
      this.#timer = setTimeout(() => void this.refresh(), isComplete ? refreshEveryMs : initialRetryMs);
  }

  async #lookUp(name: WireName, host: string): Promise<void> {
    const previous = this.#recordsByName.get(name) ?? [];
    const [ipv4, ipv6] = await Promise.all([
      this.#resolver
        .resolve4(host)
        .catch((error: NodeJS.ErrnoException) => (isNoRecordError(error) ? [] : null)),
      this.#resolver
        .resolve6(host)
        .catch((error: NodeJS.ErrnoException) => (isNoRecordError(error) ? [] : null)),
    ]);
    const records = [
      ...(ipv4 ? recordsOf(name, types.A, ipv4) : previous.filter(({ type }) => type === types.A)),
      ...(ipv6 ? recordsOf(name, types.AAAA, ipv6) : previous.filter(({ type }) => type === types.AAAA)),
    ];
    if (records.length > 0) this.#recordsByName.set(name, records);
  }
}

/** Whether the error proves that the host has no such address. Any other error is inconclusive. */
function isNoRecordError({ code }: NodeJS.ErrnoException): boolean {
  return code === "ENODATA" || code === "ENOTFOUND";
}

function recordsOf(name: WireName, type: number, addresses: readonly string[]): readonly ZoneRecord[] {
  return addresses.toSorted().flatMap((address) => {
    const data = addressBytes(address, type === types.A ? 4 : 6);
    return data === null ? [] : [{ name, type, ttlSeconds, data }];
  });
}
