/** RIVAL-1 to RIVAL-3: of two agents with the same identity, the one that started later exits. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  createDuplicateAgentWatch,
  type DuplicateAgent,
} from "../../../src/core/machine/observers/duplicate-agent.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import { agentRecord } from "../parts/member.ts";

/** The rivals that an agent detects in the records that `boots` wrote for `region`, in order. */
function foundBy(boot: string, boots: readonly string[], region = "west"): readonly DuplicateAgent[] {
  const watch = createDuplicateAgentWatch("west", boot);
  return boots.map((writer, index) => watch(recordOf(region, writer, index), boots.length));
}

const recordOf = (region: string, boot: string, beat: number) =>
  ({
    kind: "record-changed",
    key: recordKeys.agent(region),
    revision: beat + 1,
    record: agentRecord(region, { boot, beat }),
  }) as const;

test("an agent on a cloned host and the original detect each other", () => {
  const written = ["original", "original", "copy", "original"];
  assert.deepEqual(foundBy("copy", written), [null, null, null, "earlier"]);
  assert.deepEqual(foundBy("original", written), [null, null, "later", null]);
});

test("a restarted agent does not mistake its predecessor's late writes for a duplicate", () => {
  assert.deepEqual(foundBy("second", ["first", "first", "second", "second"]), [null, null, null, null]);
  assert.deepEqual(foundBy("second", ["second", "other"], "east"), [null, null]);
});

test("an agent resumed from a memory snapshot detects its own later writes", () => {
  const watch = createDuplicateAgentWatch("west", "original");
  assert.equal(watch(recordOf("west", "original", 40), 40), null);
  assert.equal(watch(recordOf("west", "original", 39), 40), null, "late word of an earlier record");
  assert.equal(watch(recordOf("west", "original", 41), 40), "resumed");
});

test("an old record from a restored control store is not mistaken for a duplicate agent", () => {
  const watch = createDuplicateAgentWatch("west", "second");
  assert.equal(watch(recordOf("west", "second", 40), 40), null);
  assert.equal(watch(recordOf("west", "first", 9), 40), null);
});
