/** Which sessions a switchover waits for, and which it only reports. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { pinnedBy } from "../../../src/core/sql/move.ts";
import { riskOf, type SessionFacts } from "../../../src/edge/sql/gate/session-risk.ts";

const idle: SessionFacts = {
  isBusy: false,
  sinceStartMs: 10,
  hasLongCommand: false,
  isDraining: false,
  pinned: null,
  isReplication: false,
};
const pinned = (what: string, forMs = 0) => ({ ...pinnedBy(what, "x"), forMs });

test("a switchover waits for long-running work, only reports long-lived session state, and ignores short transactions", () => {
  for (const [facts, isWork] of [
    [{ isBusy: true }, undefined],
    [{ sinceStartMs: 5000, hasLongCommand: true }, undefined],
    [{ isBusy: true, sinceStartMs: 5000 }, true],
    [{ isBusy: true, hasLongCommand: true }, true],
    [{ isBusy: true, isDraining: true }, true],
    [{ pinned: pinned("cursor") }, true],
    [{ pinned: pinned("lock", 3_600_000) }, false],
    [{ pinned: pinned("channel") }, false],
    [{ isBusy: true, sinceStartMs: 5000, isReplication: true }, false],
  ] as const)
    assert.equal(riskOf({ ...idle, ...facts })?.isWork, isWork, JSON.stringify(facts));
});
