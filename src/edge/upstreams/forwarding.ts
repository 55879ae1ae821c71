/**
 * Chooses between serving requests locally and forwarding them to the primary's region, whichever is faster. A few requests
 * take the other route as samples, and `ForwardingComparison` compares the latencies.
 */
import type { ServiceRoute } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { ForwardingComparison, type ServingMode } from "../../core/traffic/distance/forwarding-comparison.ts";
import type { Upstream } from "./upstream.ts";

export class Forwarding {
  readonly #comparison = new ForwardingComparison();
  readonly #regions: Readonly<Record<ServingMode, string>>;
  readonly #onChange: () => void;

  constructor(regions: Readonly<Record<ServingMode, string>>, onChange: () => void) {
    this.#regions = regions;
    this.#onChange = onChange;
  }

  /** The comparison for a new route, which is `previous` if it compares the same regions. Returns null if this edge has no choice. */
  static for(
    route: ServiceRoute,
    local: string,
    previous: Forwarding | null,
    onChange: () => void,
  ): Forwarding | null {
    const [forwarded] = route.prefer?.regions ?? [];
    if (forwarded === undefined || !route.prefer?.optionalIn?.includes(local)) return null;
    if (previous !== null && previous.#regions.forwarded === forwarded) return previous;
    return new Forwarding({ local, forwarded }, onChange);
  }

  get isLocal(): boolean {
    return this.#comparison.mode === "local";
  }

  /** When to hedge a sample, or null if it is never hedged. */
  get hedgeAfterMs(): SpanMs | null {
    return this.isLocal ? null : this.#comparison.sampleLimitMs;
  }

  /** The upstream to use instead of `chosen`, if a sample is due. Its result must be passed to `count`. */
  sample(
    chosen: Upstream,
    isRead: boolean,
    now: InstantMs,
    chooseIn: (region: string) => Upstream | null,
  ): Upstream | null {
    if (!this.#comparison.wantsSample(now, isRead) || chosen.region !== this.#regions[this.#comparison.mode])
      return null;
    const alternative = chooseIn(this.#regions[this.isLocal ? "forwarded" : "local"]);
    if (alternative !== null) this.#comparison.beginSample();
    return alternative;
  }

  /** `tookMs` is null if the first try got no usable response. */
  count(region: string, tookMs: SpanMs | null, isSample: boolean, now: InstantMs): void {
    const previous = this.#comparison.mode;
    const mode = region === this.#regions.local ? "local" : "forwarded";
    if (isSample) this.#comparison.endSample(mode, tookMs, now);
    else if (tookMs !== null && region === this.#regions[mode]) this.#comparison.count(mode, tookMs, now);
    if (this.#comparison.mode !== previous) this.#onChange();
  }
}
