/** The verdicts of `bench/applications/main.ts`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkWrites, type Fault, judge } from "../../bench/applications/judge.ts";
import type { Sent } from "../../bench/applications/user.ts";

const sent = (more: Partial<Sent>): Sent => ({
  method: "POST",
  path: "/",
  requestId: "",
  region: "north",
  sentAt: 9,
  doneAt: 15,
  failure: "500",
  word: null,
  ...more,
});

test("a failed write is tolerated only in the lost region, or if its edge logged a replay that differed or was refused for a lock", () => {
  const event = { event: "transaction-rolled-back", region: "north", because: "" };
  const events = [
    { ...event, code: "differs" },
    { ...event, code: "lock" },
    { ...event, code: "not-recorded" },
  ];
  const fault: Fault = { kind: "region-kill", region: "west", at: 10, until: 20, events };
  const cases = [
    [{ method: "GET", region: "west" }, "failed-read"],
    [{ region: "west" }, "lost-region"],
    [{ region: "west", sentAt: 21, doneAt: 22 }, "other-write"],
    [{ region: "central" }, "other-write"],
    [{}, "replay-differed"],
    [{}, "replay-refused"],
    [{}, "other-write"],
  ] as const;
  const requests = [sent({ failure: null }), ...cases.map(([more]) => sent(more))];
  assert.deepEqual(
    judge(requests, [fault]).map(({ cause }) => cause),
    cases.map(([, cause]) => cause),
  );
});

test("without session continuity, failed writes are tolerated during a fault, and failed reads are not", () => {
  const fault: Fault = { kind: "region-kill", region: "west", at: 10, until: 20, events: [] };
  const requests = [sent({}), sent({ method: "GET" }), sent({ sentAt: 21, doneAt: 22 })];
  assert.deepEqual(
    judge(requests, [fault], false).map(({ cause }) => cause),
    ["interrupted", "failed-read", "other-write"],
  );
});

test("lost, duplicated and unacknowledged rows are counted", () => {
  const writes = [..."abc"].map((word) => sent({ word, failure: null }));
  assert.deepEqual(checkWrites([...writes, sent({ word: "d" }), sent({ word: "e" })], [..."accd"]), {
    acknowledged: 3,
    lost: 1,
    duplicated: 1,
    failedButStored: 1,
  });
});
