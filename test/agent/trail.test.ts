/** An agent's history of the last hour survives a topology change. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { type HistoryState, startRecentHistory } from "../../src/agent/history/recent-history.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { manualRuntime } from "../runtime/runtimes.ts";
import { statusView } from "./api/fake-handlers.ts";

const calm: StatusView = { ...statusView, routing: { generation: 1 } as never, storeSeenMsAgo: 0 };
const troubled: StatusView = { ...calm, breakGlass: [{ id: "g1", by: "root", why: "a test", until: 1 }] };

test("a topology change preserves the last hour of history and the active conditions", () => {
  let runtime = manualRuntime();
  let at = 1_000_000;
  let view = calm;
  const clock = { ...systemClock, now: () => at, wall: () => at };
  const start = (former: HistoryState | null) => {
    runtime = manualRuntime({ clock });
    return { trail: startRecentHistory(() => view, runtime, former) };
  };
  const pass = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      at += 1000;
      void runtime.look();
    }
  };
  const first = start(null);
  pass(2);
  view = troubled;
  pass(6);
  const before = first.trail.recent();
  assert.equal(before.changes.length, 1, JSON.stringify(before));

  const next = start(first.trail.memory());
  // The agent has made no observation yet.
  view = calm;
  pass(2);
  view = troubled;
  assert.equal(next.trail.activeConditions().length, 1);
  pass(6);
  assert.deepEqual(next.trail.recent().changes, before.changes);
  assert.equal(next.trail.recent().since, before.since);
  view = calm;
  pass(2);
  assert.deepEqual(
    next.trail.recent().changes.map(({ kind }) => kind),
    ["began", "ended"],
  );
});
