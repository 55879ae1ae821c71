/** The phases of a session at a gate, and the final error of each. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { afterWords, type GatePhase, lastWordIn } from "../../../src/edge/sql/gate/gate-phase.ts";
import { noSession, notExecuted, rolledBack } from "../../../src/edge/sql/session-end.ts";

const [asked, ready, busy] = [
  { hasStarted: false, isBusy: false },
  { hasStarted: true, isBusy: false },
  { hasStarted: true, isBusy: true },
];

test("a login ends with ReadyForQuery, and an early login first takes its turn", () => {
  const walk = (from: GatePhase, ...words: readonly (typeof ready)[]): readonly GatePhase[] => {
    let phase = from;
    return words.map((word) => {
      phase = afterWords(phase, word);
      return phase;
    });
  };
  assert.deepEqual(walk("introduced", asked, asked, ready, busy), ["logging-in", "logging-in", "in", "in"]);
  assert.deepEqual(walk("introduced", ready), ["in"]);
  assert.deepEqual(walk("called", asked, ready, busy, ready, busy), [
    "called",
    "entering",
    "entering",
    "in",
    "in",
  ]);
});

test("a session gets a final error only if its outcome is known and its edge will not retry the login", () => {
  const rests = { isAnswered: true, isInTransaction: false, isBetweenAnswers: true, isAtEnd: false };
  const words = (more: Partial<typeof rests>) =>
    (["opening", "introduced", "logging-in", "called", "entering", "in"] as const).map((phase) =>
      lastWordIn(phase, { ...rests, ...more }),
    );
  assert.deepEqual(words({}), [null, null, noSession, null, notExecuted, notExecuted]);
  assert.deepEqual(words({ isInTransaction: true }).slice(-2), [rolledBack, rolledBack]);
  assert.deepEqual(words({ isAnswered: false, isAtEnd: true }), [null, null, null, null, null, null]);
});
