/** Looks that take their time beside an inspection: one at a time, and none before it is due. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";

export class BackgroundTask {
  readonly #now: () => InstantMs;
  #isBusy = false;
  #dueAt: InstantMs = Number.NEGATIVE_INFINITY;

  constructor(now: () => InstantMs = () => performance.now()) {
    this.#now = now;
  }

  /** `everyMs`: from the beginning of one look to the next. Whatever `task` cannot do, the next one tries again. */
  run(everyMs: SpanMs, task: () => Promise<unknown>): void {
    const now = this.#now();
    if (this.#isBusy || now < this.#dueAt) return;
    this.#dueAt = now + everyMs;
    this.#isBusy = true;
    void task()
      .catch(() => undefined)
      .finally(() => {
        this.#isBusy = false;
      });
  }

  /** The next look is due in so long. */
  scheduleIn(spanMs: SpanMs): void {
    this.#dueAt = this.#now() + spanMs;
  }
}
