/** Replaces the timers, the clock and the randomness of this process, so that the edge's own code runs on virtual time. */
import type { Random } from "../../../../src/core/model/primitives/random.ts";
import { monotonicNow } from "../../../../src/host/monotonic.ts";

class Timer {
  readonly at: number = Number.NaN;
  run: (() => void) | null;

  constructor(at: number, run: () => void) {
    this.at = at;
    this.run = run;
  }

  unref(): this {
    return this;
  }
}

export class VirtualTime {
  now = 0;
  /** The current event has settled a promise, whose reactions must run before the next event. */
  hasSettled = false;
  atEnd: () => void = () => undefined;
  /** The next timer is last. */
  readonly #timers: Timer[] = [];
  readonly #replaced = new DisposableStack();

  constructor(random: Random) {
    // `monotonicNow` adds an origin that differs between processes.
    this.replace(performance, "now", () => 0);
    const originMs = monotonicNow();
    this.replace(performance, "now", () => this.now - originMs);
    this.replace(Math, "random", () => random.fraction());
    this.replace(globalThis, "setTimeout", (run: (value: unknown) => void, ms: number, value: unknown) =>
      this.after(Math.max(1, ms), () => run(value)),
    );
    for (const name of ["queueMicrotask", "setImmediate"] as const)
      this.replace(globalThis, name, (run: () => void) => this.after(0, run));
    // Intervals only sweep idle sockets and sample degradation levels, and these worlds have neither.
    this.replace(globalThis, "setInterval", () => new Timer(0, () => undefined));
    this.replace(globalThis, "clearTimeout", (timer?: Timer) => {
      if (timer) timer.run = null;
    });
  }

  /** Sets a property until this object is disposed. */
  replace<T extends object>(owner: T, name: keyof T, value: unknown): void {
    const before = owner[name];
    Object.assign(owner, { [name]: value });
    this.#replaced.defer(() => void Object.assign(owner, { [name]: before }));
  }

  after(ms: number, run: () => void): Timer {
    const timer = new Timer(this.now + ms, run);
    const timers = this.#timers;
    let index = timers.length;
    for (; 0 < index && timers[index - 1]!.at <= timer.at; index--) timers[index] = timers[index - 1]!;
    timers[index] = timer;
    return timer;
  }

  /** Yields only to promises, so no other code of the process runs meanwhile. */
  async runUntil(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      const { at, run } = this.#timers.pop() as Timer;
      this.now = at;
      run?.();
      if (this.hasSettled) for (let turn = 0; turn < 5; turn++) await Promise.resolve();
      this.hasSettled = false;
    }
  }

  [Symbol.dispose](): void {
    this.atEnd();
    this.#replaced.dispose();
  }
}
