/**
 * Tracks the data stores that this process serves read-only from a local standby.
 *
 * - READONLY-4. That needs both the agent's permission and this edge's own evidence: it cannot reach the primary on any path.
 * - READONLY-5. When either ends, every session leaves the standby, so that no pool keeps one that cannot write.
 */
import type { MemberName, StoreName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { logEvent } from "../telemetry/process-log.ts";
import type { PrimaryWatch } from "./primary-watch.ts";

/** The agent's permission, as a gate of this process passes it on twice a second. */
export interface ReadOnlyOffer {
  readonly member: MemberName;
  readonly gate: Address;
  /** The standby has every commit that was acknowledged before this instant. */
  readonly freshAt: InstantMs;
  evictSessions(): void;
}

type OnChange = (store: StoreName, offer: ReadOnlyOffer | null) => void;

export class ReadOnlyStores {
  readonly #primaries: PrimaryWatch;
  readonly #metrics: Metrics;
  readonly #onChange: OnChange;
  readonly #active = new Map<StoreName, ReadOnlyOffer>();
  readonly #ended = new Map<StoreName, { readonly at: InstantMs; readonly freshAt: InstantMs }>();

  constructor(primaries: PrimaryWatch, metrics: Metrics, onChange: OnChange) {
    this.#primaries = primaries;
    this.#metrics = metrics;
    this.#onChange = onChange;
  }

  /** `offer` is null when the permission has ended. */
  update(store: StoreName, offer: ReadOnlyOffer | null): void {
    if (offer !== null) this.#primaries.suspect([store]);
    if (offer === null || !this.#primaries.isUnreachable(store)) return this.#end(store);
    const isNew = !this.#active.has(store);
    this.#active.set(store, offer);
    if (!isNew) return;
    this.#metrics.gauge("holdfast_edge_read_only", { store }, () => Number(this.#active.has(store)));
    logEvent({ event: "read-only-started", dataStore: store, member: offer.member });
    this.#onChange(store, offer);
  }

  /** Call this when a primary may have become reachable. */
  review(): void {
    for (const store of this.#active.keys()) if (!this.#primaries.isUnreachable(store)) this.#end(store);
  }

  includesAny(stores: readonly StoreName[]): boolean {
    return this.#active.size > 0 && stores.some((store) => this.#active.has(store));
  }

  /** The age of the oldest data that a request may have read from a standby since it arrived, or null if it read none. */
  staleMs(stores: readonly StoreName[], arrivedAt: InstantMs): SpanMs | null {
    let freshAt = Number.POSITIVE_INFINITY;
    for (const store of stores) {
      const ended = this.#ended.get(store);
      const source = this.#active.get(store) ?? (ended && arrivedAt <= ended.at ? ended : undefined);
      if (source) freshAt = Math.min(freshAt, source.freshAt);
    }
    return Number.isFinite(freshAt) ? monotonicNow() - freshAt : null;
  }

  #end(store: StoreName): void {
    const offer = this.#active.get(store);
    if (!offer) return;
    this.#active.delete(store);
    this.#ended.set(store, { at: monotonicNow(), freshAt: offer.freshAt });
    logEvent({ event: "read-only-stopped", dataStore: store, member: offer.member });
    offer.evictSessions();
    this.#onChange(store, null);
  }
}
