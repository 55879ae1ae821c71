/** The phases of a session at a gate, and the final error of each. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { finalErrorIn, type GatePhase, phaseAfterResponse } from "../../../src/edge/sql/gate/gate-phase.ts";
import { notExecuted, rolledBack, sessionNotStarted } from "../../../src/edge/sql/session-end.ts";

const [asked, ready, busy] = [
  { isLoginComplete: false, isBusy: false },
  { isLoginComplete: true, isBusy: false },
  { isLoginComplete: true, isBusy: true },
];

test("a login ends with ReadyForQuery, and a pre-promotion login first waits for the login permit", () => {
  const walk = (from: GatePhase, ...words: readonly (typeof ready)[]): readonly GatePhase[] => {
    let phase = from;
    return words.map((word) => {
      phase = phaseAfterResponse(phase, word);
      return phase;
    });
  };
  assert.deepEqual(walk("startup-sent", asked, asked, ready, busy), [
    "logging-in",
    "logging-in",
    "active",
    "active",
  ]);
  assert.deepEqual(walk("startup-sent", ready), ["active"]);
  assert.deepEqual(walk("awaiting-permit", asked, ready, busy, ready, busy), [
    "awaiting-permit",
    "restoring",
    "restoring",
    "active",
    "active",
  ]);
});

test("a session gets a final error only if its outcome is known and its edge will not retry the login", () => {
  const rests = {
    hasAllResponses: true,
    isInTransaction: false,
    isBetweenResponses: true,
    mayBeClosing: false,
  };
  const words = (more: Partial<typeof rests>) =>
    (["opening", "startup-sent", "logging-in", "awaiting-permit", "restoring", "active"] as const).map(
      (phase) => finalErrorIn(phase, { ...rests, ...more }),
    );
  assert.deepEqual(words({}), [null, null, sessionNotStarted, null, notExecuted, notExecuted]);
  assert.deepEqual(words({ isInTransaction: true }).slice(-2), [rolledBack, rolledBack]);
  assert.deepEqual(words({ hasAllResponses: false, mayBeClosing: true }), [
    null,
    null,
    null,
    null,
    null,
    null,
  ]);
});
