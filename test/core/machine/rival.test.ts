/** RIVAL-1 to RIVAL-3: of two agents of one region, the one that started later gives way. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createRivalWatch, type Rival } from "../../../src/core/machine/observers/rival.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import { agentRecord } from "../parts/member.ts";

/** What an agent finds in the records of `region` that `boots` have written, one after the other. */
function foundBy(boot: string, boots: readonly string[], region = "west"): readonly Rival[] {
  const watch = createRivalWatch("west", boot);
  return boots.map((writer, index) => watch(recordOf(region, writer, index), boots.length));
}

const recordOf = (region: string, boot: string, beat: number) =>
  ({
    kind: "record-changed",
    key: recordKeys.agent(region),
    revision: beat + 1,
    record: agentRecord(region, { boot, beat }),
  }) as const;

test("an agent that was started from a copy of its host finds that the other one runs, and so does that one", () => {
  const written = ["original", "original", "copy", "original"];
  assert.deepEqual(foundBy("copy", written), [null, null, null, "earlier"]);
  assert.deepEqual(foundBy("original", written), [null, null, "later", null]);
});

test("an agent that restarts takes its former life for no rival, however late the last words of it come", () => {
  assert.deepEqual(foundBy("second", ["first", "first", "second", "second"]), [null, null, null, null]);
  assert.deepEqual(foundBy("second", ["second", "other"], "east"), [null, null]);
});

test("an agent that is resumed from a snapshot of its memory finds what it wrote after that", () => {
  const watch = createRivalWatch("west", "original");
  assert.equal(watch(recordOf("west", "original", 40), 40), null);
  assert.equal(watch(recordOf("west", "original", 39), 40), null, "late word of an earlier record");
  assert.equal(watch(recordOf("west", "original", 41), 40), "resumed");
});

test("a record from before, which a restored control store brings back, is no rival's", () => {
  const watch = createRivalWatch("west", "second");
  assert.equal(watch(recordOf("west", "second", 40), 40), null);
  assert.equal(watch(recordOf("west", "first", 9), 40), null);
});
