/** Counts the HTTP writes of one service that are in flight, and limits them while a primary warms up after a failure or a change. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import {
  afterWriterBusy,
  afterWriterChanged,
  afterWriterFailed,
  afterWriteSucceeded,
  limitAt,
  prefersPrimaryRegion,
  unlimited,
  type Write,
  type WriteRamp,
} from "../../core/traffic/write-ramp.ts";
import { monotonicNow } from "../../host/monotonic.ts";

/** A write that has just finished. */
export interface WriteTry {
  readonly since: InstantMs;
  readonly elapsedMs: SpanMs;
  /** Its timeout. */
  readonly timeoutMs: SpanMs;
}

export class Writes {
  /** Counts only writes since the primary changed. Earlier ones may hang in the service, and must not block new ones. */
  #underWay = 0;
  #changedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #returning: WriteRamp = unlimited;

  writerChanged(): void {
    this.#changedAt = monotonicNow();
    this.#underWay = 0;
    this.#returning = afterWriterChanged(this.#changedAt);
  }

  writerFailed(): void {
    this.#returning = afterWriterFailed(monotonicNow());
  }

  began(): void {
    this.#underWay++;
  }

  ended({ since }: Pick<WriteTry, "since">): void {
    if (this.#changedAt <= since) this.#underWay--;
  }

  /** The limit is active, so each finished write must wake the waiting ones. */
  get areLimited(): boolean {
    return this.#returning !== unlimited;
  }

  get hasCapacity(): boolean {
    return this.#underWay < limitAt(this.#returning, monotonicNow());
  }

  get prefersPrimaryRegion(): boolean {
    return prefersPrimaryRegion(this.#returning);
  }

  /** The write began before the primary changed or recovered, so its outcome says nothing about the present. */
  isBeforeChange({ since }: WriteTry): boolean {
    return since < this.#returning.since;
  }

  succeeded(one: WriteTry): void {
    this.#returning = afterWriteSucceeded(this.#returning, this.#endOf(one));
  }

  /** Lowers the limit because the primary is overloaded. False: a concurrent write has already lowered it. */
  areTooMany(one: WriteTry): boolean {
    const before = this.#returning;
    this.#returning = afterWriterBusy(before, this.#endOf(one));
    return this.#returning !== before;
  }

  #endOf({ elapsedMs, timeoutMs }: WriteTry): Write {
    return { now: monotonicNow(), tookMs: elapsedMs, timeoutMs, underWay: this.#underWay };
  }
}
