/** Limits the requests in flight. The others wait in the order of their arrival. */

export class RequestLimit {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(inFlightMax: number) {
    this.#free = inFlightMax;
  }

  /** A request that is still waiting when its signal aborts is never started. */
  async run<T>(request: () => Promise<T>, signal: AbortSignal): Promise<T> {
    signal.throwIfAborted();
    if (0 < this.#free) this.#free -= 1;
    else await this.#wait(signal);
    try {
      return await request();
    } finally {
      const [next] = this.#waiting;
      if (next) next();
      else this.#free += 1;
    }
  }

  #wait(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = () => {
        this.#waiting.delete(start);
        signal.removeEventListener("abort", cancel);
        resolve();
      };
      const cancel = () => {
        this.#waiting.delete(start);
        reject(signal.reason);
      };
      this.#waiting.add(start);
      signal.addEventListener("abort", cancel, { once: true });
    });
  }
}
