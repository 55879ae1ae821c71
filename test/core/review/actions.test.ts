/** Follow-up actions across incidents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openActionsOf } from "../../../src/core/review/actions.ts";
import { changedReview, emptyReview } from "../../../src/core/review/entries.ts";

const action = { number: 1, text: "add an alert", owner: "dba", due: "", by: "dba", at: 10, done: null };

test("the open actions of all incidents are listed by due date, and are overdue from the next day", () => {
  const done = { ...action, done: { at: 11, by: "dba", how: "" } };
  const reviews = new Map([
    ["a", { actions: [action, done, { ...action, due: "2027-01-31" }] }],
    ["b", { actions: [{ ...action, due: "2027-01-30" }] }],
  ]);
  assert.deepEqual(
    openActionsOf(reviews, "2027-01-31").map(({ incident, due, isOverdue }) => [incident, due, isOverdue]),
    [
      ["b", "2027-01-30", true],
      ["a", "2027-01-31", false],
      ["a", "", false],
    ],
  );
});

test("only a later drill that met its objectives verifies an action", () => {
  const drills = [
    { id: "drill-1", failure: "region-kill", at: 5, outcome: "met" },
    { id: "drill-2", failure: "region-kill", at: 20, outcome: "missed" },
    { id: "drill-3", failure: "primary-crash", at: 30, outcome: "met" },
  ] as const;
  const verifiedBy = (how: string) => {
    const record = { ...emptyReview, actions: [action] };
    const changed = changedReview(record, { add: "done", number: 1, how }, { by: "dba", at: 40, drills });
    return typeof changed === "string" ? assert.fail(changed) : changed.actions[0]?.done?.verifiedBy;
  };
  assert.deepEqual(["trust me", "drill-1", "region-kill", "see primary-crash."].map(verifiedBy), [
    undefined,
    undefined,
    undefined,
    "drill-3",
  ]);
});
