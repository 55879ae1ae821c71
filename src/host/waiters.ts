/** A condition variable: callers wait until a predicate is true, or until a timeout. */
import type { SpanMs } from "../core/model/time.ts";

export class Waiters {
  readonly #checks = new Set<() => void>();

  /** Checks all predicates again. Call it after each change that may affect one. */
  notify(): void {
    if (this.#checks.size > 0) for (const check of this.#checks) check();
  }

  /** Resolves when `predicate` is true, or after `withinMs`. */
  until(predicate: () => boolean, withinMs: SpanMs): Promise<void> {
    if (predicate() || withinMs <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const settle = (): void => {
        clearTimeout(timer);
        this.#checks.delete(check);
        resolve();
      };
      const check = (): void => {
        if (predicate()) settle();
      };
      const timer = setTimeout(settle, withinMs);
      this.#checks.add(check);
    });
  }
}
