/** The check of acknowledged commits against stored rows detects violations. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Commit, judgeCommits } from "./ledger.ts";

const commit = (id: string, timeline: number, sentAt: number, acknowledgedAt: number): Commit => ({
  id,
  timeline,
  member: `pg-${timeline}`,
  sentAt,
  acknowledgedAt,
});

test("a lost write and a second writer are detected, and a late response counts as neither", () => {
  const commits = [
    commit("a", 1, 0, 1),
    commit("b", 2, 90, 101),
    commit("late", 1, 2, 102),
    commit("c", 1, 103, 104),
  ];
  const { lost, bySecondWriter, pauseMs } = judgeCommits(commits, new Set(["a", "b", "late"]));
  assert.deepEqual({ lost, bySecondWriter, pauseMs }, { lost: 1, bySecondWriter: 1, pauseMs: 100 });
});
