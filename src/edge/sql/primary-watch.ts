/**
 * Tracks which primaries this edge has seen failing, and probes them until they recover.
 *
 * A primary counts as failing until the routing table names another, or its gate responds to a probe. The probe is an SSLRequest, to
 * which only an open gate responds.
 */

import { connect } from "node:net";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { GateDialer } from "./gate-dialer.ts";

/** The interval between probes during a failure. On average, held requests resume half an interval after the recovery. */
const probeEveryMs = 20;
/**
 * A gate that has just responded is not probed again for so long: its primary is slow, not down. Each probe costs PostgreSQL a process,
 * and an overloaded service reports a hundred failures a second.
 */
const healthyForMs = 500;
/**
 * The timeout of a probe. It doubles after each timeout, because a PostgreSQL that is short of CPU would otherwise count as down for as
 * long as its clients keep reconnecting.
 */
const timeoutMs: SpanMs = 500;
const timeoutMaxMs: SpanMs = 2000;
/** Longer than a switchover or the restart of an edge, and a third of the time for which a SQL client waits for a primary. */
const downAfterMs: SpanMs = 5000;
/** PostgreSQL protocol, SSLRequest: length 8, code 80877103. */
const sslRequest = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]);

interface WatchedPrimary {
  /** The primary's gate, or null if there is no primary until the next routing table. */
  readonly gate: Address | null;
  /** When the first probe failed, or null if none has. */
  failedAt: InstantMs | null;
  /** Every probe has failed for `downAfterMs`. */
  isDown: boolean;
  /** Whether the primary counts as failing. If it is only suspected, no request waits for the probe. */
  isFailing: boolean;
  /** The timeout of the next probe. */
  probeTimeoutMs: SpanMs;
  /** Cancels the probe, or the pause before it. */
  stop: () => void;
}

const nothingToStop = (): void => undefined;

export class PrimaryWatch {
  readonly #watched = new Map<string, WatchedPrimary>();
  /** When the gate of each data store's primary last responded. */
  readonly #respondedAt = new Map<string, InstantMs>();
  readonly #tableOf: () => RoutingTable | null;
  readonly #onRecovered: (store: string, hasProbeFailed: boolean) => void;
  readonly #firstProbeTimeoutMs: SpanMs;
  #closed = false;
  /** The dialer for probes, or null if gates are always reached directly. */
  dialer: GateDialer | null = null;
  /** No request waits for the primary of a data store that is served read-only, so it does not count as failing. */
  isReadOnly: (store: string) => boolean = () => false;
  /** Called when `isDown` has become true for a data store. */
  onDown: () => void = () => undefined;

  /** `onRecovered`: the same primary accepts sessions; `hasProbeFailed` is false if no probe had failed. `withinMs`: the timeout of the first probe. */
  constructor(
    tableOf: () => RoutingTable | null,
    onRecovered: (store: string, hasProbeFailed: boolean) => void,
    withinMs: SpanMs = timeoutMs,
  ) {
    this.#tableOf = tableOf;
    this.#onRecovered = onRecovered;
    this.#firstProbeTimeoutMs = withinMs;
  }

  isFailing(stores: readonly string[]): boolean {
    if (this.#watched.size === 0) return false;
    return stores.some((name) => this.#watched.get(name)?.isFailing && !this.isReadOnly(name));
  }

  /** Whether the table names no primary, or its gate has failed a probe and has not responded since. */
  isUnreachable(store: string): boolean {
    const watched = this.#watched.get(store);
    return watched !== undefined && (watched.gate === null || watched.failedAt !== null);
  }

  /** Whether the gate that the table names has failed every probe for several seconds. */
  isDown(store: string): boolean {
    const watched = this.#watched.get(store);
    const gate = this.#tableOf()?.stores[store]?.writer?.gate ?? null;
    return watched?.isDown === true && isSameAddress(gate, watched.gate);
  }

  /** Whether the gates of all these data stores have just responded. */
  areHealthy(stores: readonly string[]): boolean {
    return stores.every((name) => this.#respondedRecently(name));
  }

  get failing(): readonly string[] {
    return [...this.#watched].flatMap(([name, { isFailing }]) => (isFailing ? [name] : []));
  }

  reportFailing(stores: readonly string[]): void {
    for (const name of stores) {
      const known = this.#watched.get(name);
      if (known) known.isFailing = true;
      else if (!this.#respondedRecently(name)) this.#watch(name, true);
    }
  }

  /** A write got no response. A probe shows whether the primary or the service is the cause. */
  suspect(stores: readonly string[]): void {
    for (const name of stores)
      if (!this.#watched.has(name) && !this.#respondedRecently(name)) this.#watch(name, false);
  }

  /** Forgets the observations of primaries that the table has replaced. */
  tableChanged(): void {
    this.#respondedAt.clear();
    for (const [name, watched] of this.#watched) {
      const store = this.#tableOf()?.stores[name];
      if (store && isSameAddress(store.writer?.gate ?? null, watched.gate)) continue;
      this.#watched.delete(name);
      stop(watched);
      if (store && !store.writer) this.#watch(name, watched.isFailing);
    }
  }

  close(): void {
    this.#closed = true;
    for (const watched of this.#watched.values()) stop(watched);
    this.#watched.clear();
  }

  #watch(name: string, isFailing: boolean): void {
    const store = this.#tableOf()?.stores[name];
    if (this.#closed || !store) return;
    const gate = store.writer?.gate ?? null;
    const probeTimeoutMs = this.#firstProbeTimeoutMs;
    const watched: WatchedPrimary = {
      gate,
      failedAt: null,
      isDown: false,
      isFailing,
      probeTimeoutMs,
      stop: nothingToStop,
    };
    this.#watched.set(name, watched);
    if (gate !== null) this.#probe(name, watched, gate);
  }

  #respondedRecently(name: string): boolean {
    // An external database has no gate, and may block a host that keeps sending it another protocol.
    if (this.#tableOf()?.stores[name]?.external) return true;
    return monotonicNow() < (this.#respondedAt.get(name) ?? Number.NEGATIVE_INFINITY) + healthyForMs;
  }

  #probeLater(name: string, watched: WatchedPrimary, gate: Address): void {
    const timer = setTimeout(() => this.#probe(name, watched, gate), probeEveryMs);
    watched.stop = () => clearTimeout(timer);
  }

  #probe(name: string, watched: WatchedPrimary, gate: Address): void {
    const socket = this.dialer?.connectPlain(gate) ?? connect(gate);
    const settle = (isOpen: boolean): void => {
      // The close event also follows a response or a cancellation.
      if (watched.stop !== cancel) return;
      stop(watched);
      if (!isOpen) {
        watched.isFailing = true;
        watched.failedAt ??= monotonicNow();
        this.#probeLater(name, watched, gate);
        if (watched.isDown || monotonicNow() < watched.failedAt + downAfterMs) return;
        watched.isDown = true;
        this.onDown();
        return;
      }
      this.#watched.delete(name);
      this.#respondedAt.set(name, monotonicNow());
      if (watched.isFailing) this.#onRecovered(name, watched.failedAt !== null);
    };
    const timer = setTimeout(
      () => {
        if (watched.probeTimeoutMs < timeoutMaxMs) watched.probeTimeoutMs *= 2;
        settle(false);
      },
      watched.probeTimeoutMs + (this.dialer?.extraConnectMs(gate) ?? 0),
    );
    const cancel = (): void => {
      clearTimeout(timer);
      socket.destroy();
    };
    watched.stop = cancel;
    socket
      .on("connect", () => socket.write(sslRequest))
      .on("data", () => settle(true))
      .on("error", () => settle(false))
      .on("close", () => settle(false));
  }
}

function stop(watched: WatchedPrimary): void {
  const cancel = watched.stop;
  watched.stop = nothingToStop;
  cancel();
}

function isSameAddress(a: Address | null, b: Address | null): boolean {
  return a?.host === b?.host && a?.port === b?.port;
}
