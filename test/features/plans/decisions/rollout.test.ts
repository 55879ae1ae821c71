/**
 * A rollout pauses while another region is lost, and the agent that compares the versions decides the result.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Run } from "../../../../src/core/model/run.ts";
import { applyResponse } from "../../../../src/features/plans/decisions/answers.ts";
import { inSequence } from "../../../../src/features/plans/decisions/region-plans.ts";
import { nextRunDecision, type RunFacts } from "../../../../src/features/plans/decisions/run.ts";
import { viewRun } from "../../../../src/features/plans/decisions/run-view.ts";
import { type Seen, seen, topology } from "./seen.ts";

const there = { region: "west", service: topology.services[0]?.name ?? "" };
const withinMs = 60_000;
const steps = inSequence([
  {
    id: "bake",
    otherwise: "undo",
    withinMs,
    act: { kind: "wait", for: { kind: "sound", ...there, requests: 50, worseBy: 0.01, forMs: 10_000 } },
  },
  { id: "all", act: { kind: "drain", ...there, version: "2" } },
]);

function runWith(bake: "ordered" | "done"): Run {
  return {
    schema: 1,
    request: "a",
    writes: 1,
    id: "r1",
    plan: "deploy west",
    region: "west",
    now: "planned",
    by: "lead",
    why: "",
    at: 1,
    steps,
    answers: [],
    isBack: false,
    ended: null,
    progress: { bake: { state: bake, by: "east/1", tries: 1, at: 1, because: "" } },
  };
}

/** The run after all writes of one agent. `measured`: the result of its comparison, or null without one. */
function after(run: Run, observations: Seen, measured: string | null, seenForMs = 0): Run {
  const facts: RunFacts = {
    self: "west/1",
    wall: 1,
    view: seen(observations),
    isGone: () => false,
    isRunningHere: () => false,
    whyNotHere: () => "",
    whyNot: () => measured,
    isUnattainable: () => false,
    seenForMs: () => seenForMs,
  };
  for (let now = run, moves = 0; moves < 20; moves++) {
    const move = nextRunDecision(now, facts);
    if (move.kind === "rest") return now;
    if (move.kind === "perform") return move.run;
    now = move.run;
  }
  return assert.fail("it never comes to rest");
}

const statesOf = ({ progress }: Run) => steps.map(({ id }) => progress[id]?.state);

test("a canary's bake step neither passes nor times out while another region is lost, and restarts afterwards", () => {
  for (const measured of ["", "undecided: 3 of 50 requests were answered"]) {
    const paused = after(runWith("ordered"), { trial: "paused" }, measured, 10 * withinMs);
    assert.deepEqual(statesOf(paused), ["ready", undefined], measured);
    assert.match(paused.progress.bake?.because ?? "", /version 2 gets no requests/);
    assert.deepEqual(statesOf(after(paused, { trial: "on" }, "undecided")), ["ordered", undefined]);
  }
});

test("a version that has passed gets all requests only when the other regions serve again", () => {
  const paused = after(runWith("done"), { trial: "paused" }, "");
  assert.deepEqual(statesOf(paused), ["done", "ready"]);
  assert.deepEqual(statesOf(after(paused, { trial: "on" }, "")), ["done", "begun"]);
});

test("the comparing agent explains a bake's timeout, and other agents wait for it", () => {
  const run = runWith("ordered");
  assert.equal(after(run, { trial: "on" }, null, withinMs), run);
  const undecided = after(run, { trial: "on" }, "undecided: 3 of 50 requests were answered", withinMs);
  assert.match(undecided.progress.bake?.because ?? "", /bake failed: undecided: 3 of 50/);
  const silent = after(run, { trial: "on" }, null, 2 * withinMs);
  assert.match(silent.progress.bake?.because ?? "", /no agent could check the condition/);
});

test("a waiting step records its reason with few writes, and an operator may skip it before its timeout", () => {
  const run = runWith("ordered");
  const few = (count: number) => `undecided: ${count} of 50 requests were answered`;
  assert.equal(after(run, { trial: "on" }, few(1), 2000), run);
  const reported = after(run, { trial: "on" }, few(3), 10_000);
  assert.equal(viewRun(reported).steps[0]?.because, `not yet: ${few(3)}`);
  assert.equal(after(reported, { trial: "on" }, few(4), 11_000), reported);
  assert.equal(viewRun(after(reported, { trial: "on" }, "", 12_000)).steps[0]?.because, "");
  const given = { step: "bake", by: "lead", why: "it is a hotfix", at: 1 };
  assert.equal(applyResponse(reported, { ...given, answer: "done" }), "the step bake accepts skip");
  assert.equal(
    applyResponse(reported, { ...given, step: "all", answer: "skip" }),
    "the step all is not waiting for an operator",
  );
  const skipped = applyResponse(reported, { ...given, answer: "skip" }) as Run;
  assert.deepEqual(statesOf(after(skipped, { trial: "on" }, few(4))), ["skipped", "begun"]);
});

test("a rollback includes a version whose step was skipped after it was ordered", () => {
  const ordered = { state: "ordered", by: "east/1", tries: 1, at: 1, because: "" } as const;
  const run = { ...runWith("done"), progress: { ...runWith("done").progress, all: ordered } };
  const given = { step: "all", by: "lead", why: "an edge is late", at: 1 };
  const back = applyResponse(applyResponse(run, { ...given, answer: "skip" }) as Run, {
    ...given,
    answer: "undo",
  });
  assert.deepEqual((back as Run).steps[2]?.act, { kind: "undrain", ...there });
});
