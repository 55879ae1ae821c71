/**
 * Drives a feature: observes, asks its pure decision function, writes by compare-and-swap, and runs its effects as tasks.
 *
 * CONTROLLER-1. An effect that follows a write starts only if the write is known to have succeeded.
 * CONTROLLER-2. A task's report stays in memory until a decision stops the task, so a failed write never loses it.
 */
import type { Decision, Task } from "../core/model/decision.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { Records } from "./records.ts";
import type { Runtime } from "./runtime.ts";

export type Tasks<Effect, Report> = ReadonlyMap<string, Task<Effect, Report>>;

export interface Controller<Facts, R, Effect, Report> {
  /** For the log. */
  readonly name: string;
  readonly everyMs: SpanMs;
  readonly records: Pick<Records<R>, "write">;
  /** The facts of each subject, such as a run or a data store. Each is decided before the next one is read. */
  observe(tasks: Tasks<Effect, Report>): Iterable<Facts> | AsyncIterable<Facts>;
  decide(facts: Facts): Decision<R, Effect>;
  /** The signal aborts when a decision stops the task, or the agent stops. */
  perform(effect: Effect, signal: AbortSignal, report: (progress: Report) => void): Promise<Report>;
}

/** One round may write several steps, but it must finish. */
const passesMax = 20;

export function startController<Facts, R, Effect, Report>(
  runtime: Runtime,
  controller: Controller<Facts, R, Effect, Report>,
): Tasks<Effect, Report> {
  const tasks = new Map<string, Task<Effect, Report> & { readonly abort: () => void }>();

  const start = (id: string, effect: Effect) => {
    const cancel = new AbortController();
    let task: Task<Effect, Report> = { effect, isRunning: true };
    const update = (change: Partial<typeof task>) => {
      task = { ...task, ...change };
      tasks.set(id, { ...task, abort: () => cancel.abort() });
    };
    const report = (progress: Report) => void (task.isRunning && update({ report: progress }));
    update({});
    void runtime.spawn(`${controller.name} (${id})`, async () => {
      try {
        report(await controller.perform(effect, AbortSignal.any([runtime.signal, cancel.signal]), report));
      } catch (error) {
        if (!cancel.signal.aborted) throw error;
      } finally {
        update({ isRunning: false });
        loop.wake();
      }
    });
  };

  /** Whether it has written. */
  const apply = async ({ write, stop = "", start: next }: Decision<R, Effect>): Promise<boolean> => {
    if (write && (await controller.records.write(write.key, write.expect, write.record)).kind !== "succeeded")
      return false;
    if (tasks.get(stop)?.isRunning) tasks.get(stop)?.abort();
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
