/**
 * Drives a feature: observes, asks its pure decision function, writes by compare-and-swap, and runs its effects as tasks.
 *
 * CONTROLLER-1. An effect that follows a write starts only if the write is known to have succeeded.
 * CONTROLLER-2. A task's report stays in memory until a decision stops the task, so a failed write never loses it.
 */

import type { Decision, Task } from "../core/model/decision.ts";
import type { Revision } from "../core/model/id.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { CasOutcome } from "../ports/store.ts";
import type { Runtime } from "./runtime.ts";

export type Tasks<Effect, Report> = ReadonlyMap<string, Task<Effect, Report>>;
type Running<Effect, Report> = Task<Effect, Report> & { readonly cancel: AbortController };

export interface Controller<Facts, R, Effect, Report> {
  /** For the log. */
  readonly name: string;
  readonly everyMs: SpanMs | (() => SpanMs);
  write(key: string, expect: Revision, record: R): Promise<CasOutcome>;
  /** The facts of each subject, such as a run or a data store. Each is decided before the next one is read. */
  observe(tasks: Tasks<Effect, Report>): Iterable<Facts> | AsyncIterable<Facts>;
  decide(facts: Facts): Decision<R, Effect>;
  /** The signal aborts when a decision stops the task, or the agent stops. */
  perform(effect: Effect, signal: AbortSignal, report: (report: Report) => void): Promise<void>;
}

/** One round may write several steps, but it must finish. */
const passesMax = 20;

export function startController<Facts, R, Effect, Report>(
  runtime: Runtime,
  controller: Controller<Facts, R, Effect, Report>,
): Tasks<Effect, Report> {
  const tasks = new Map<string, Running<Effect, Report>>();

  const start = (id: string, effect: Effect) => {
    const cancel = new AbortController();
    const task: Running<Effect, Report> = { effect, isRunning: true, cancel };
    const report = (latest: Report) => {
      if (!task.isRunning) return;
      // The first report is decided on at once. Later ones wait for the next round, which limits the writes.
      if (task.report === undefined) loop.wake();
      Object.assign(task, { report: latest });
    };
    tasks.set(id, task);
    void runtime.spawn(`${controller.name} (${id})`, async () => {
      try {
        await controller.perform(effect, AbortSignal.any([runtime.signal, cancel.signal]), report);
      } catch (error) {
        if (!cancel.signal.aborted) throw error;
      } finally {
        Object.assign(task, { isRunning: false });
        loop.wake();
      }
    });
  };

  /** Whether it has written. */
  const apply = async ({ write, stop = "", start: next }: Decision<R, Effect>): Promise<boolean> => {
    if (write && (await controller.write(write.key, write.expect, write.record)).kind !== "succeeded")
      return false;
    if (tasks.get(stop)?.isRunning) tasks.get(stop)?.cancel.abort();
    else tasks.delete(stop);
    if (next && !tasks.has(next.id) && !runtime.signal.aborted) start(next.id, next.effect);
    return write !== undefined;
  };

  const loop = runtime.every(controller.name, controller.everyMs, async () => {
    for (let passes = 0, hasWritten = true; hasWritten && passes < passesMax; passes++) {
      hasWritten = false;
      for await (const facts of controller.observe(tasks))
        if (!runtime.signal.aborted && (await apply(controller.decide(facts)))) hasWritten = true;
    }
  });
  return tasks;
}
