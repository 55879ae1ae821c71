/** Runs the loops of an agent on the `Clock` port: it owns their timers, their cancellation and the logging of their errors. */

import type { SpanMs } from "../core/model/time.ts";
import { BoundedMap } from "../host/bounded.ts";
import type { Clock } from "../ports/clock.ts";
import type { Store, StoredRecord } from "../ports/store.ts";
import type { Log } from "./log.ts";

export interface Ports {
  readonly clock: Clock;
  readonly store: Store;
  readonly log: Log;
}

export interface Loop {
  /** Starts the next round now, or right after the current one. */
  wake(): void;
}

export interface Runtime extends Ports {
  /** Aborts when the agent stops. */
  readonly signal: AbortSignal;
  /** Repeats `round` with this pause, never two at a time. With `firstMs` the loop starts then, and keeps its own phase. */
  every(name: string, pauseMs: SpanMs | (() => SpanMs), round: () => unknown, firstMs?: SpanMs): Loop;
  /** Runs `work` in the background. An error is logged once, until work of this name succeeds or fails differently. */
  spawn(name: string, work: () => unknown): Promise<void>;
  /** Listeners get the records of the control store that the lease machine does not use. */
  readonly listeners: Set<(record: StoredRecord) => void>;
  /** Resolves when all rounds and spawned work have finished. */
  idle(): Promise<unknown>;
}

export function createRuntime(ports: Ports, signal: AbortSignal): Runtime {
  const { clock, log } = ports;
  const running = new Set<Promise<void>>();
  // The name of a task includes its ID.
  const errors = new BoundedMap<string, string>(1000);

  const spawn: Runtime["spawn"] = (name, work) => {
    const run = async () => {
      try {
        await work();
        errors.delete(name);
      } catch (error) {
        const because = error instanceof Error ? error.message : String(error);
        if (!signal.aborted && errors.get(name) !== because) log("warning", `${name} failed`, { because });
        errors.set(name, because);
      }
    };
    const done = run().finally(() => running.delete(done));
    running.add(done);
    return done;
  };

  const every: Runtime["every"] = (name, pauseMs, round, firstMs) => {
    let [isRunning, isWoken] = [false, false];
    const run = async () => {
      isRunning = true;
      do {
        isWoken = false;
        await spawn(name, round);
      } while (isWoken && !signal.aborted);
      isRunning = false;
      if (signal.aborted) return;
      const ms = typeof pauseMs === "number" ? pauseMs : pauseMs();
      cancel = clock.after(firstMs ? ms : aligned(ms, clock.now()), () => void run());
    };
    let cancel = clock.after(firstMs ?? 0, () => signal.aborted || void run());
    signal.addEventListener("abort", () => cancel(), { once: true });
    return {
      wake() {
        isWoken = true;
        if (isRunning || signal.aborted) return;
        cancel();
        isRunning = true;
        // Not inside the caller, which may be in the middle of an event.
        queueMicrotask(() => void run());
      },
    };
  };

  return {
    clock,
    log,
    signal,
    every,
    spawn,
    listeners: new Set(),
    idle: () => Promise.all(running),
    // The rollout of a topology outlives the store's client.
    get store() {
      return ports.store;
    },
  };
}

/** Shortens a pause by at most two thirds, so that loops wake up together: waking costs an idle agent more than most rounds do. */
function aligned(pauseMs: SpanMs, now: number): SpanMs {
  const gridMs = pauseMs % 500 === 0 ? 500 : 250;
  // A timer may fire up to 2 ms early.
  const earlyMs = (Math.floor(now + pauseMs + 2) % gridMs) - 2;
  return pauseMs < 250 || pauseMs < 1.5 * earlyMs ? pauseMs : pauseMs - earlyMs;
}
