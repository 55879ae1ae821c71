/**
 * Chooses how a serving process connects to other regions: directly, or through a relay, which is a third region's edge.
 * A region is unresponsive when its edges have just stopped responding to probes, and down when that has lasted for seconds.
 */
import type { Socket } from "node:net";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { isSameJson } from "../../core/traffic/canonical.ts";
import type { PathsView, PeerEdge } from "../../core/traffic/distance/link-health.ts";
import { authorityOfAddress, type Destination, destinationsOf } from "../../core/traffic/distance/sites.ts";
import { authorityOf, type RelayClient } from "../../host/instances/relay-client.ts";
import { monotonicNow } from "../../host/monotonic.ts";

/** The edge that relays a connection, or null for a direct connection. */
export type Path = PeerEdge | null;

/** A shorter time without responses may be a lost packet, which must not move a session to another region. */
export const silentAfterMs: SpanMs = 1000;

export class Paths {
  readonly #client: RelayClient;
  readonly #listeners: (() => void)[] = [];
  unstableRegions: readonly string[] = [];
  #downRegions: readonly string[] = [];
  #relaysByRegion: Readonly<Record<string, readonly PeerEdge[]>> = {};
  #unresponsiveSince = new Map<string, InstantMs>();
  #table: RoutingTable | null = null;
  /** The addresses that relays may connect to. They are computed only while a relay is in use. */
  #destinations: ReadonlyMap<string, Destination> | null = null;

  constructor(client: RelayClient) {
    this.#client = client;
  }

  /** `listener` is called when `statusOf` may give another result for an open connection. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  applyTable(table: RoutingTable): void {
    this.#table = table;
    this.#destinations = null;
    // The caller first passes the table to the sessions.
    if (this.#hasRelays) queueMicrotask(() => this.#notify());
  }

  update(view: PathsView, linkKey: string): void {
    this.#client.linkKey = linkKey;
    const { silent: unresponsiveRegions, cut: downRegions, detours: relaysByRegion } = view;
    const hasChanged = !isSameJson([this.#downRegions, this.#relaysByRegion], [downRegions, relaysByRegion]);
    this.unstableRegions = view.unstable ?? [];
    this.#downRegions = downRegions;
    this.#relaysByRegion = relaysByRegion;
    const now = monotonicNow();
    this.#unresponsiveSince = new Map(
      unresponsiveRegions.map((region) => [region, this.unresponsiveSince(region) ?? now]),
    );
    if (hasChanged) this.#notify();
  }

  hasRelayTo(region: string): boolean {
    return region in this.#relaysByRegion;
  }

  unresponsiveSince(region: string): InstantMs | undefined {
    return this.#unresponsiveSince.get(region);
  }

  /** Whether the region has been unresponsive for `forMs`, and no relay reaches it. */
  isSilent(region: string, forMs = silentAfterMs): boolean {
    const since = this.unresponsiveSince(region);
    return since !== undefined && since + forMs <= monotonicNow() && !this.hasRelayTo(region);
  }

  /** The path for a new connection to `host:port`. */
  pathTo(authority: string): Path {
    return this.#relaysTo(authority)[0] ?? null;
  }

  /** Whether new connections to the primary of a data store pass through a third region. */
  isPrimaryRelayed(store: string): boolean {
    const primary = this.#table?.stores[store]?.writer;
    return primary ? this.pathTo(authorityOfAddress(primary.gate)) !== null : false;
  }

  /** The status of an open connection's path. `outdated`: replace the connection when it is idle. `broken`: close it now. */
  statusOf(path: Path, authority: string, region: string): "current" | "outdated" | "broken" {
    const relays = this.#relaysTo(authority);
    const isCurrent = path === null ? relays.length === 0 : relays.some((relay) => isSameJson(relay, path));
    if (isCurrent) return "current";
    const downRegions = this.#downRegions;
    // Without another path, the connection may still recover.
    if (downRegions.includes(region) && relays.length === 0) return "current";
    if (downRegions.includes(path?.region ?? region)) return "broken";
    if (!downRegions.includes(region)) return "outdated";
    // An unresponsive relay gets as long to recover as a direct link. One that responds has lost the destination.
    return path !== null && this.#unresponsiveSince.has(path.region) ? "current" : "broken";
  }

  /** Resolves once the relay has connected to the destination, so a failure means that nothing was sent. */
  tunnel(relay: PeerEdge, authority: string): Promise<Socket> {
    return this.#client.connectThrough(relay, authority);
  }

  get #hasRelays(): boolean {
    return Object.keys(this.#relaysByRegion).length > 0;
  }

  #relaysTo(authority: string): readonly PeerEdge[] {
    if (this.#table === null || !this.#hasRelays) return [];
    this.#destinations ??= destinationsOf(this.#table, authorityOf);
    const destination = this.#destinations.get(authority);
    if (destination === undefined) return [];
    return (this.#relaysByRegion[destination.region] ?? []).filter(({ region }) =>
      destination.via.includes(region),
    );
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
