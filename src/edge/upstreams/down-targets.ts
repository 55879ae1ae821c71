/** Remembers the instances of a service that no request could reach, and probes them, so that no further request has to (HOLD-3). */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Upstream } from "./upstream.ts";

/** `Liveness` probes one instance at most ten times a second. */
const probeEveryMs: SpanMs = 50;
const probesAtOnce = 4;
const probeTimeoutMs: SpanMs = 1000;
/** Without requests the probes stop, and the next request finds out for itself. */
const forgetAfterMs: SpanMs = 60_000;

export class DownTargets {
  /** In the order of their next probes. */
  readonly #downSince = new Map<Upstream, InstantMs>();
  readonly #onBack: () => void;
  #neededAt: InstantMs = 0;
  #timer: NodeJS.Timeout | null = null;

  constructor(onBack: () => void) {
    this.#onBack = onBack;
  }

  add(upstreams: readonly Upstream[]): void {
    this.#neededAt = monotonicNow();
    for (const upstream of upstreams)
      if (!this.#downSince.has(upstream)) this.#downSince.set(upstream, this.#neededAt);
    this.#probeLater();
  }

  /** Since when all of these are down, or null if one may be up. */
  since(upstreams: readonly Upstream[]): InstantMs | null {
    let latest: InstantMs | null = null;
    for (const upstream of upstreams) {
      const since = this.#downSince.get(upstream);
      if (since === undefined) return null;
      latest = Math.max(latest ?? since, since);
    }
    this.#neededAt = monotonicNow();
    return latest;
  }

  #probeLater(): void {
    if (0 < this.#downSince.size && this.#timer === null)
      this.#timer = setTimeout(() => this.#probe(), probeEveryMs).unref();
  }

  #probe(): void {
    this.#timer = null;
    if (this.#neededAt + forgetAfterMs < monotonicNow()) this.#downSince.clear();
    for (const [upstream, since] of this.#downSince) {
      const isBack = upstream.liveness.wasReachedSince(since);
      if (isBack || upstream.isRetired) this.#downSince.delete(upstream);
      if (isBack) this.#onBack();
    }
    for (const [upstream, since] of [...this.#downSince].slice(0, probesAtOnce)) {
      upstream.liveness.probe(probeTimeoutMs);
      this.#downSince.delete(upstream);
      this.#downSince.set(upstream, since);
    }
    this.#probeLater();
  }
}
