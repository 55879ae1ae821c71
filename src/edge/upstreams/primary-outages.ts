/** Records when this edge last saw a data store without a primary, to distinguish the resulting errors from a service's own. */
import { setTimeout as sleep } from "node:timers/promises";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { PrimaryWatch } from "../sql/primary-watch.ts";

/** A connection pool hands out dead connections for a moment after the primary is back. */
const recoveryGraceMs: SpanMs = 2000;
/** Slightly longer than the timeout of a gate probe. */
const probeTimeoutMs: SpanMs = 600;
const pollMs: SpanMs = 2;
/**
 * Caps a stall, so that a table that cannot be replaced, or standbys that stay behind, cannot block writes
 * forever.
 */
const stallMaxMs: SpanMs = 60_000;

export class PrimaryOutages {
  readonly #primaries: PrimaryWatch;
  readonly #tableOf: () => RoutingTable | null;
  readonly #endedAt = new Map<string, InstantMs>();
  readonly #lostSessionAt = new Map<string, InstantMs>();
  readonly #failingSince = new Map<string, InstantMs>();
  readonly #changingSince = new Map<string, InstantMs>();
  readonly #stalledSince = new Map<string, InstantMs>();
  /** Callbacks of reads that wait in a service for the next primary. They run after each new table. */
  readonly waitingReads = new Set<() => void>();

  constructor(primaries: PrimaryWatch, tableOf: () => RoutingTable | null) {
    this.#primaries = primaries;
    this.#tableOf = tableOf;
  }

  applyTable({ stores }: RoutingTable): void {
    for (const [name, { stalled }] of Object.entries(stores)) {
      if (!this.isChanging(name)) this.#changingSince.delete(name);
      if (!stalled) this.#stalledSince.delete(name);
      else if (!this.#stalledSince.has(name)) this.#stalledSince.set(name, monotonicNow());
    }
    for (const callback of [...this.waitingReads]) callback();
  }

  areCommitsStalled(stores: readonly string[]): boolean {
    if (this.#stalledSince.size === 0) return false;
    const oldest = monotonicNow() - stallMaxMs;
    return stores.some((name) => oldest < (this.#stalledSince.get(name) ?? oldest));
  }

  /** The primary is back, or another one has taken over. */
  ended(store: string): void {
    this.#endedAt.set(store, monotonicNow());
    this.#failingSince.delete(store);
    this.#changingSince.delete(store);
  }

  /** The primary ended a SQL session without notice. That is the first sign of an outage. */
  lostSession(store: string): void {
    this.#lostSessionAt.set(store, monotonicNow());
    this.#primaries.suspect([store]);
  }

  /** Whether one of the data stores is known to have lacked a primary during a request that began at `since`. */
  hadOutageSince(stores: readonly string[], since: InstantMs): boolean {
    const never = Number.NEGATIVE_INFINITY;
    return stores.some(
      (name) =>
        this.#hasOutage(name) ||
        since <= (this.#lostSessionAt.get(name) ?? never) ||
        since <= (this.#endedAt.get(name) ?? never) + recoveryGraceMs,
    );
  }

  /** Like `hadOutageSince`, but only a routing table or a failed probe counts: no service's word, and no read-only service. */
  sawOutageSince(stores: readonly string[], since: InstantMs, graceMs = recoveryGraceMs): boolean {
    return stores.some(
      (name) =>
        since <= (this.#endedAt.get(name) ?? Number.NEGATIVE_INFINITY) + graceMs || this.isChanging(name),
    );
  }

  /** Whether a routing table or a failed probe shows that the data store awaits a primary. */
  isChanging(name: string): boolean {
    return (
      (this.#tableOf()?.stores[name]?.changing === true || this.#primaries.isUnreachable(name)) &&
      !this.#primaries.isReadOnly(name)
    );
  }

  /** For how long `isChanging` has held, counted from the first call that observed it. Null if it does not hold. */
  changingMs(name: string): SpanMs | null {
    if (!this.isChanging(name)) return null;
    const since = this.#changingSince.get(name) ?? monotonicNow();
    this.#changingSince.set(name, since);
    return monotonicNow() - since;
  }

  /** Probes the primaries' gates, and resolves when all have responded or one has failed. Returns null if all responded recently. */
  probe(stores: readonly string[]): Promise<void> | null {
    const withPrimary = stores.filter(
      (name) => this.#tableOf()?.stores[name]?.writer && !this.#primaries.isReadOnly(name),
    );
    if (this.#primaries.areHealthy(withPrimary)) return null;
    this.#primaries.suspect(withPrimary);
    const deadline = monotonicNow() + probeTimeoutMs;
    const isUndecided = () =>
      !this.#primaries.areHealthy(withPrimary) && !this.#primaries.isFailing(withPrimary);
    return (async () => {
      while (isUndecided() && monotonicNow() < deadline) await sleep(pollMs);
    })();
  }

  /** Resolves when `hadOutageSince` holds, or after `withinMs`. A gate also responds to probes while its PostgreSQL hangs. */
  async awaitOutage(stores: readonly string[], since: InstantMs, withinMs: SpanMs): Promise<void> {
    const deadline = monotonicNow() + withinMs;
    while (!this.hadOutageSince(stores, since) && monotonicNow() < deadline) {
      this.#primaries.suspect(stores);
      await new Promise((resolve) =>
        setTimeout(resolve, Math.min(probeTimeoutMs, Math.ceil(deadline - monotonicNow()))),
      );
    }
  }

  /** The longest time that any of the data stores has had no reachable primary, counted from the first call that observed it. */
  outageMs(stores: readonly string[]): SpanMs {
    const now = monotonicNow();
    const spans = stores.map((name) => {
      if (!this.#hasOutage(name)) this.#failingSince.delete(name);
      else if (!this.#failingSince.has(name)) this.#failingSince.set(name, now);
      return now - (this.#failingSince.get(name) ?? now);
    });
    return Math.max(0, ...spans);
  }

  isReadOnly(stores: readonly string[]): boolean {
    return stores.some(this.#primaries.isReadOnly);
  }

  hasOutage(stores: readonly string[]): boolean {
    return stores.some((name) => this.#hasOutage(name));
  }

  #hasOutage(name: string): boolean {
    return (
      this.#tableOf()?.stores[name]?.changing === true ||
      this.#primaries.isFailing([name]) ||
      this.#primaries.isReadOnly(name)
    );
  }
}
