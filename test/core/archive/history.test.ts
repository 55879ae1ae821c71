/** Which branch of an archive is the latest when no deployment reports it (HISTORY-2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type BranchFacts, buildHistory } from "../../../src/core/archive/history.ts";

const minute = 60_000;

/** A branch that was archived from minute `from` to minute `to`. */
function branch(
  id: string,
  systemId: string,
  major: number,
  epoch: number,
  [from, to]: readonly [number, number],
  parent?: BranchFacts,
) {
  const timeline = (parent?.record.timeline ?? 0) + 1;
  const record = {
    systemId,
    major,
    epoch,
    timeline,
    parent: parent?.id ?? null,
    history: "",
    startedAt: from * minute,
  };
  const inherited = parent ? [{ ...parent.lineage[0], end: 100 }] : [];
  const own = { id, timeline, begin: parent ? 100 : 0, end: Number.POSITIVE_INFINITY };
  return {
    id,
    record,
    lineage: [...inherited, own],
    extent: { end: 100, storedAt: to * minute },
  } as unknown as BranchFacts;
}

function latestOf(...facts: readonly BranchFacts[]) {
  const { latest, rivals } = buildHistory(facts, [], undefined);
  return [latest, ...rivals].map((one) => one?.id);
}

const old = branch("old", "A", 15, 4, [0, 60]);

test("after a major upgrade, the new cluster is the latest", () => {
  assert.deepEqual(latestOf(old, branch("upgraded", "B", 18, 5, [60, 65])), ["upgraded"]);
});

test("after the rollback of a major upgrade, the old cluster is the latest at once", () => {
  const upgraded = branch("upgraded", "B", 18, 5, [60, 65]);
  const rolledBack = branch("rolled-back", "A", 15, 6, [65, 66], old);
  assert.deepEqual(latestOf(old, upgraded, rolledBack), ["rolled-back"]);
  assert.deepEqual(latestOf(old, upgraded, rolledBack, branch("again", "C", 18, 7, [66, 67])), ["again"]);
});

test("a new installation with a later major version is the latest, although its epochs begin again", () => {
  assert.deepEqual(latestOf(old, branch("new", "B", 18, 1, [60, 65])), ["new"]);
});
