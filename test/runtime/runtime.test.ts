/** The runtime's rules about unknown outcomes, reports, cancellation and errors. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Decision, Task } from "../../src/core/model/decision.ts";
import type { CasOutcome, Store } from "../../src/ports/store.ts";
import { startController } from "../../src/runtime/controller.ts";
import { watchRecords } from "../../src/runtime/records.ts";
import { sleep } from "../../src/runtime/waiting.ts";
import { StoreModel } from "../contract/store-model.ts";
import { manualRuntime } from "./runtimes.ts";

const write = { key: "k", expect: 0, record: "r" };
const unknown = { kind: "unknown", because: "silence" } as const;

/** A controller whose task reports "cancelled" when its signal aborts. */
function controlled(decide: (task: Task<string, string> | undefined) => Decision<string, string>) {
  const runtime = manualRuntime();
  const store: { outcome: CasOutcome } = { outcome: unknown };
  const tasks = startController<Task<string, string> | undefined, string, string, string>(runtime, {
    name: "a test",
    everyMs: 1,
    decide,
    write: async () => store.outcome,
    observe: (all) => [all.get("t")],
    perform: (_effect, signal, report) =>
      sleep(runtime.clock, 60_000, signal).then(() => report("cancelled")),
  });
  return { runtime, store, tasks };
}

test("CONTROLLER-1, CONTROLLER-2: a task is started, and its result is discarded, only after a successful write to the control store", async () => {
  let isWanted = true;
  const { runtime, store, tasks } = controlled((task) => {
    if (isWanted) return task ? {} : { write, start: { id: "t", effect: "e" } };
    return task ? { ...(!task.isRunning && { write }), stop: "t" } : {};
  });
  const after = async (outcome: CasOutcome) => {
    store.outcome = outcome;
    await runtime.look();
    return [...tasks.values()].map(({ report = "running" }) => report);
  };
  assert.deepEqual(await after(unknown), []);
  assert.deepEqual(await after({ kind: "conflict", current: null }), []);
  assert.deepEqual(await after({ kind: "succeeded", revision: 1 }), ["running"]);
  isWanted = false;
  await after(unknown);
  await runtime.idle();
  assert.deepEqual(await after(unknown), ["cancelled"]);
  assert.deepEqual(await after({ kind: "succeeded", revision: 2 }), []);
});

test("an error is logged once while it lasts, and again when it returns", async () => {
  const logged: unknown[] = [];
  const { spawn } = manualRuntime({ log: (_level, _text, fields) => logged.push(fields?.because) });
  for (const error of ["a", "a", "b", "", "b"]) await spawn("work", () => error && assert.fail(error));
  assert.deepEqual(logged, ["a", "b", "b"]);
});

test("an update of a cached record is applied once if its response is lost, and also succeeds after the record was deleted", async () => {
  const model = new StoreModel();
  let calls = 0;
  const compareAndSwap: Store["compareAndSwap"] = async (key, expect, value) => {
    const outcome = model.compareAndSwap(key, expect, value);
    return ++calls === 1 ? unknown : outcome;
  };
  const runtime = manualRuntime({ store: { compareAndSwap } as Store });
  const records = watchRecords(runtime, "n", (text) => JSON.parse(text) as { readonly count: number });
  const count = async () => {
    await records.update("n", (record) => ({ count: (record?.count ?? 0) + 1 }));
    return model.get("n")?.value;
  };
  assert.deepEqual([await count(), await count()], ['{"count":1}', '{"count":2}']);
  model.compareAndSwap("n", model.revision, null);
  assert.equal(await count(), '{"count":1}');
});
