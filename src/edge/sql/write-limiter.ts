/** Counts the HTTP writes of one service that are in flight, and limits them while a primary warms up after a failure or a change. */

import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { UsualLatency } from "../../core/traffic/usual-latency.ts";
import {
  afterPrimaryBusy,
  afterPrimaryChanged,
  afterPrimaryFailed,
  afterWriteSucceeded,
  limitAt,
  prefersPrimaryRegion,
  unlimited,
  type WriteRamp,
  type WriteSample,
} from "../../core/traffic/write-ramp.ts";
import { monotonicNow } from "../../host/monotonic.ts";

/** A write that has just finished. */
export interface WriteAttempt {
  readonly since: InstantMs;
  readonly elapsedMs: SpanMs;
  /** The timeout that applied to the write. */
  readonly timeoutMs: SpanMs;
}

export class WriteLimiter {
  /** Counts only writes since the primary changed. Earlier ones may hang in the service, and must not block new ones. */
  #inFlight = 0;
  #changedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #ramp: WriteRamp = unlimited;
  readonly #usual = new UsualLatency();

  primaryChanged(): void {
    this.#changedAt = monotonicNow();
    this.#inFlight = 0;
    this.#ramp = afterPrimaryChanged(this.#changedAt);
  }

  primaryFailed(): void {
    this.#ramp = afterPrimaryFailed(monotonicNow());
  }

  began(): void {
    this.#inFlight++;
  }

  ended({ since }: Pick<WriteAttempt, "since">): void {
    if (this.#changedAt <= since) this.#inFlight--;
  }

  /** A write that has `ended` for the time of its upload counts again. */
  resumed({ since }: Pick<WriteAttempt, "since">): void {
    if (this.#changedAt <= since) this.#inFlight++;
  }

  /** The limit is active, so each finished write must wake the waiting ones. */
  get areLimited(): boolean {
    return this.#ramp !== unlimited;
  }

  get hasCapacity(): boolean {
    return this.#inFlight < limitAt(this.#ramp, monotonicNow());
  }

  get prefersPrimaryRegion(): boolean {
    return prefersPrimaryRegion(this.#ramp);
  }

  /** The write began before the primary changed or recovered, so its outcome says nothing about the present. */
  isBeforeChange({ since }: WriteAttempt): boolean {
    return since < this.#ramp.since;
  }

  /** `requestsAtTarget` includes reads. Fewer writes would not shorten a queue of reads, and would only fall behind them. */
  succeeded(write: WriteAttempt, requestsAtTarget: number): void {
    if (!this.areLimited) {
      this.#usual.add(write.elapsedMs, monotonicNow());
      return;
    }
    const timeoutMs = write.timeoutMs * Math.max(1, requestsAtTarget / Math.max(1, this.#inFlight));
    this.#ramp = afterWriteSucceeded(this.#ramp, {
      ...this.#sampleOf(write),
      timeoutMs,
      usualMs: this.#usual.ms,
    });
  }

  /** Lowers the limit because the primary is overloaded. Returns false if a concurrent write has already lowered it. */
  tryLowerLimit(write: WriteAttempt): boolean {
    const before = this.#ramp;
    this.#ramp = afterPrimaryBusy(before, this.#sampleOf(write));
    return this.#ramp !== before;
  }

  #sampleOf({ elapsedMs, timeoutMs }: WriteAttempt): WriteSample {
    return { now: monotonicNow(), tookMs: elapsedMs, timeoutMs, inFlight: this.#inFlight };
  }
}
