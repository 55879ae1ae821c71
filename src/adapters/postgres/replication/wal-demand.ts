/** How much WAL a primary should retain, from the recent lag of its standbys. Pure. */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";

/** The lag can grow by this factor before a larger `wal_keep_size` must be in effect. */
const headroom = 8;

export class WalDemand {
  readonly #windowMs: SpanMs;
  #windowEndsAt: InstantMs = Number.NEGATIVE_INFINITY;
  #peakBytes = 0;
  #previousPeakBytes = 0;

  /** A lag counts for at least `windowMs`, and for at most twice that. */
  constructor(windowMs: SpanMs) {
    this.#windowMs = windowMs;
  }

  /** The lag of an absent standby is infinite. */
  observe(lagBytes: number, now: InstantMs): void {
    if (this.#windowEndsAt <= now) {
      this.#windowEndsAt = now + this.#windowMs;
      this.#previousPeakBytes = this.#peakBytes;
      this.#peakBytes = 0;
    }
    this.#peakBytes = Math.max(this.#peakBytes, lagBytes);
  }

  /** A power of two, so that a varying lag rarely changes the setting. */
  get megabytes(): number {
    const lagMb = Math.max(this.#peakBytes, this.#previousPeakBytes) / 2 ** 20;
    return 2 ** Math.ceil(Math.log2(Math.max(1, headroom * lagMb)));
  }
}
