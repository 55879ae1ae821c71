/** Runtimes for tests of one feature: one with real timers, and one whose rounds the test runs itself. */
import { systemClock } from "../../src/adapters/system/clock.ts";
import type { Store, StoredRecord } from "../../src/ports/store.ts";
import { createRuntime, type Ports } from "../../src/runtime/runtime.ts";

export function timedRuntime(ports: Partial<Ports> = {}, signal = new AbortController().signal) {
  const runtime = createRuntime({ clock: systemClock, store: {} as Store, log: () => {}, ...ports }, signal);
  const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
  return {
    ...runtime,
    hear(record: StoredRecord) {
      for (const listener of runtime.listeners) listener(record);
    },
    ended: aborted.then(runtime.idle),
  };
}

/** `look` runs one round of each loop, and rejects if one does. */
export function manualRuntime(ports: Partial<Ports> = {}) {
  const rounds: (() => unknown)[] = [];
  return {
    ...timedRuntime(ports),
    every(_name: string, _pauseMs: unknown, round: () => unknown) {
      rounds.push(round);
      return { wake() {} };
    },
    async look() {
      for (const round of rounds) await round();
    },
  };
}
