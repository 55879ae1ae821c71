/** Those who wait until something holds. */
import type { SpanMs } from "../core/model/time.ts";

export class Waiters {
  readonly #looks = new Set<() => void>();

  /** To be called after each change on which it depends. */
  look(): void {
    if (this.#looks.size > 0) for (const look of this.#looks) look();
  }

  /** Resolves when `holds`, or after `withinMs`. */
  until(holds: () => boolean, withinMs: SpanMs): Promise<void> {
    if (holds() || withinMs <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const settle = (): void => {
        clearTimeout(timer);
        this.#looks.delete(look);
        resolve();
      };
      const look = (): void => {
        if (holds()) settle();
      };
      const timer = setTimeout(settle, withinMs);
      this.#looks.add(look);
    });
  }
}
