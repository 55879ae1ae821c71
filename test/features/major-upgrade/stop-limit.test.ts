/** How long a major upgrade waits for its primary to stop (TIMELIMIT-1). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { nextRecord, type RunFacts } from "../../../src/features/major-upgrade/decisions/phases.ts";

test("after an hour the primary's agent gives the upgrade up, unless an earlier attempt to stop is still running", () => {
  const phaseAt = (member: string, beganAt?: number) => {
    const holderState = { change: beganAt === undefined ? null : { log: [{ at: beganAt }] } };
    const lease = { record: { phase: "committed", epoch: 1 } };
    return nextRecord({
      state: { dataStores: { db: { member, holderState, lease } } },
      dataStore: { name: "db", members: [] },
      seen: { seenAt: 0, record: { id: "u", phase: "pausing", dataStore: "db", primary: "a", epoch: 1 } },
      now: 4_000_000,
    } as unknown as RunFacts)?.phase;
  };
  assert.deepEqual([phaseAt("a", 1000), phaseAt("b")], [undefined, undefined]);
  assert.deepEqual([phaseAt("a"), phaseAt("a", 3_900_000)], ["resuming", "resuming"]);
});
