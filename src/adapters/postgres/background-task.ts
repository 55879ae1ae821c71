/** Runs a slow check in the background, one at a time and no more often than its interval. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";

export class BackgroundTask {
  readonly #now: () => InstantMs;
  #isBusy = false;
  #dueAt: InstantMs = Number.NEGATIVE_INFINITY;

  constructor(now: () => InstantMs = () => performance.now()) {
    this.#now = now;
  }

  /** `everyMs` is measured between starts. Errors are ignored, because the next run retries. */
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

  /** Makes the next run due after `spanMs`. */
  scheduleIn(spanMs: SpanMs): void {
    this.#dueAt = this.#now() + spanMs;
  }
}
