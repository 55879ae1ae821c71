/**
 * Plan runs with agents killed at every step: each run finishes or asks an operator, and no non-idempotent
 * step runs twice.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { PlanStep, StepAction } from "../../../../src/core/model/plan.ts";
import type { Run, RunResponse } from "../../../../src/core/model/run.ts";
import { allowedResponses, applyResponse } from "../../../../src/features/plans/decisions/answers.ts";
import { inSequence } from "../../../../src/features/plans/decisions/region-plans.ts";
import {
  isStepFinished,
  nextRunDecision,
  type RunFacts,
  rolledBack,
  undoOf,
  withEffect,
} from "../../../../src/features/plans/decisions/run.ts";
import { storeName } from "../../../../src/sim/shapes.ts";
import { type Seen, seen } from "./seen.ts";

const command = (run: string, repeatable: boolean): StepAction => ({
  kind: "command",
  run,
  region: null,
  repeatable,
});
const isOnce = (act: StepAction) => act.kind === "command" && !act.repeatable;
const served: StepAction = { kind: "wait", for: { kind: "served" } };
const leave = inSequence([
  {
    id: "stop",
    act: command("stop", false),
    undo: { kind: "command", run: "start", region: null, repeatable: false },
  },
  { id: "requests", act: { kind: "drain", region: "west" } },
  { id: "data", act: { kind: "switchover", dataStore: storeName, from: "west", toRegion: null } },
  { id: "scale", act: command("scale", true) },
  { id: "call", act: { kind: "person", text: "call the provider" } },
  { id: "go", act: { kind: "approval", text: "go on" } },
  { id: "served", act: served },
]);
/** Two steps run in parallel. */
const steps: readonly PlanStep[] = leave.map((step) =>
  step.id === "scale" ? { ...step, after: ["requests"] } : step,
);

function runOf(given: readonly PlanStep[] = steps): Run {
  return {
    schema: 1,
    request: "a",
    writes: 1,
    id: "r1",
    plan: "leave west",
    region: "west",
    now: "planned",
    by: "lead",
    why: "",
    at: 1,
    steps: given,
    progress: {},
    answers: [],
    isBack: false,
    ended: null,
  };
}

/** Three agents, a store, and the effects of their actions. */
class World {
  run = runOf();
  revision = 1;
  readonly boots = new Map<string, number>(["west", "central", "east"].map((name) => [name, 1]));
  readonly dead = new Set<string>();
  /** `AGENT step` -> an outcome that is not reported yet. */
  readonly inHand = new Map<string, { readonly step: PlanStep; readonly by: string }>();
  /** Step and attempt -> how often its effect has happened. */
  readonly happened = new Map<string, number>();
  sights: Seen = {};
  /** Empty: all conditions are true. */
  comparison = "";
  /** Steps whose first attempt fails. */
  readonly failing = new Set<string>();

  name = (region: string) => `${region}/${this.boots.get(region)}`;

  facts(region: string): RunFacts {
    return {
      self: this.name(region),
      wall: 1,
      view: seen(this.sights),
      isGone: (by) => this.dead.has(by.split("/")[0] ?? "") || this.name(by.split("/")[0] ?? "") !== by,
      isRunningHere: (id) => this.inHand.has(`${this.name(region)} ${id}`),
      whyNotHere: () => "",
      whyNot: () => this.comparison,
      isUnattainable: () => this.comparison !== "",
      seenForMs: () => 60_000,
    };
  }

  /** `isKilled`: the agent dies between its write and the effect. */
  look(region: string, isKilled = false): boolean {
    if (this.dead.has(region)) return false;
    const move = nextRunDecision(this.run, this.facts(region));
    if (move.kind === "rest") return false;
    if (move.kind === "perform")
      for (const id of move.step.after)
        assert.ok(isStepFinished(this.run.progress[id]), `${move.step.id} began before ${id}`);
    this.run = move.run;
    if (move.kind === "perform" && !isKilled)
      this.inHand.set(`${this.name(region)} ${move.step.id}`, { step: move.step, by: this.name(region) });
    if (isKilled) this.kill(region);
    return true;
  }

  /** `isTold`: the agent records the outcome. Otherwise it dies first. */
  finish(key: string, isTold: boolean): void {
    const found = this.inHand.get(key);
    if (!found) return;
    const { step, by } = found;
    const { act } = step;
    const isFailing = this.failing.delete(step.id);
    const tried = `${step.id} ${this.run.progress[step.id]?.tries}`;
    if (!isFailing) this.happened.set(tried, (this.happened.get(tried) ?? 0) + 1);
    if (act.kind === "drain") this.sights = { ...this.sights, drained: { west: 1 } };
    if (act.kind === "undrain") this.sights = { ...this.sights, drained: {} };
    if (act.kind === "switchover") this.sights = { ...this.sights, leader: "central" };
    if (act.kind === "failback") this.sights = { ...this.sights, leader: "west" };
    this.inHand.delete(key);
    if (!isTold) this.kill(by.split("/")[0] ?? "");
    else
      this.run =
        withEffect(this.run, step, by, { kind: isFailing ? "failed" : "done", because: "told" }, 1) ??
        this.run;
  }

  kill(region: string): void {
    this.dead.add(region);
    for (const key of [...this.inHand.keys()]) if (key.startsWith(`${region}/`)) this.inHand.delete(key);
  }

  start(region: string): void {
    if (this.dead.delete(region)) this.boots.set(region, (this.boots.get(region) ?? 0) + 1);
  }

  answer(choose: (may: readonly RunResponse[]) => RunResponse | undefined): boolean {
    for (const { id } of this.run.steps) {
      const answer = choose(allowedResponses(this.run, id));
      if (answer === undefined) continue;
      const next = applyResponse(this.run, { step: id, answer, by: "lead", why: "", at: 1 });
      this.run = typeof next === "string" ? assert.fail(next) : next;
      return true;
    }
    return false;
  }

  /** Lets the agents do everything that needs no operator. */
  settle(regions: readonly string[]): void {
    for (let moves = 0; moves < 200; moves++) {
      const didLook = regions.some((region) => this.look(region));
      const [key] = this.inHand.keys();
      if (key !== undefined) this.finish(key, true);
      if (!didLook && key === undefined) return;
    }
    assert.fail("it never comes to rest");
  }
}

const good = (may: readonly RunResponse[]) =>
  may.find((one) => one === "done" || one === "approve" || one === "again");
const countOf = ({ run }: World, step: string) =>
  run.answers.filter((one) => one.step === step && one.answer === "again").length;

test("without faults each step runs once, and only manual steps ask an operator", () => {
  const world = new World();
  world.settle(["west", "central", "east"]);
  assert.deepEqual(
    world.run.steps.map(({ id }) => [id, world.run.progress[id]?.state ?? "open"]),
    [
      ["stop", "done"],
      ["requests", "done"],
      ["data", "done"],
      ["scale", "done"],
      ["call", "asks"],
      ["go", "open"],
      ["served", "open"],
    ],
  );
  while (world.answer(good)) world.settle(["east"]);
  assert.deepEqual(world.run.ended, { how: "done", at: 1, because: "customers are served" });
  assert.deepEqual([...world.happened.values()], [1, 1, 1, 1]);
});

test("a run continues or asks an operator if its agent is killed before or after any step's effect", () => {
  for (const at of steps.keys())
    for (const when of ["before", "after"] as const) {
      const world = new World();
      let count = 0;
      for (let moves = 0; moves < 200 && world.run.ended === null; moves++) {
        const isNow = count === at && !world.dead.has("west");
        const before = world.inHand.size;
        const didLook = world.look(world.dead.has("west") ? "central" : "west", isNow && when === "before");
        if (didLook && world.inHand.size > before) count++;
        const [key] = world.inHand.keys();
        if (key !== undefined) {
          world.finish(key, !(isNow && when === "after"));
        } else if (!didLook) world.answer(good);
      }
      assert.equal(world.run.ended?.how, "done", `killed ${when} the effect of step ${at}`);
      for (const { id, act } of steps)
        if (isOnce(act))
          assert.ok((world.happened.get(`${id} 1`) ?? 0) <= 1 + countOf(world, id), `${id} ran twice`);
    }
});

const event = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant("look" as const), region: fc.nat(2), isKilled: fc.boolean() }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("finish" as const), at: fc.nat(5), isTold: fc.boolean() }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("kill" as const), region: fc.nat(2) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("start" as const), region: fc.nat(2) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("answer" as const), at: fc.nat(5) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("fail" as const), at: fc.nat(6) }) },
);

test("under random crashes every run can finish, and a non-idempotent step is retried only on an operator's request", async () => {
  const regions = ["west", "central", "east"];
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 80 }), (events) => {
      const world = new World();
      for (const one of events) {
        if (one.kind === "look") world.look(regions[one.region] ?? "", one.isKilled);
        else if (one.kind === "finish") world.finish([...world.inHand.keys()][one.at] ?? "", one.isTold);
        else if (one.kind === "kill") world.kill(regions[one.region] ?? "");
        else if (one.kind === "start") world.start(regions[one.region] ?? "");
        else if (one.kind === "fail") world.failing.add(steps[one.at]?.id ?? "");
        else world.answer((may) => may[one.at]);
      }
      for (const region of regions) world.start(region);
      // Every response advances the run, so this many are enough to finish it.
      for (let answers = 0; answers < 60 && world.run.ended === null; answers++) {
        world.settle(regions);
        if (world.run.ended === null)
          assert.ok(world.answer(good), `it neither ends nor asks: ${JSON.stringify(world.run)}`);
      }
      assert.notEqual(world.run.ended, null);
      for (const { id, act } of world.run.steps) {
        const times = [...world.happened].reduce(
          (sum, [key, count]) => sum + (key.startsWith(`${id} `) ? count : 0),
          0,
        );
        if (isOnce(act)) assert.ok(times <= 1 + countOf(world, id), `${id} happened ${times} times`);
      }
    }),
    { numRuns: 500 },
  );
});

test("a rollback undoes steps in reverse order, and a stopped run is left unchanged", () => {
  const world = new World();
  world.settle(["central"]);
  world.answer((may) => may.find((one) => one === "undo"));
  world.settle(["central"]);
  assert.equal(world.run.ended?.how, "taken-back");
  assert.deepEqual(
    world.run.steps.slice(steps.length).map(({ id }) => id),
    ["undo/data", "undo/requests", "undo/stop", "undo/served"],
  );
  assert.deepEqual([world.sights.leader, world.sights.drained], ["west", {}]);
  assert.equal(undoOf({ id: "x", after: [], act: served }, world.run), null);

  const stopped = applyResponse(runOf(), { step: "", answer: "stop", by: "lead", why: "false alarm", at: 2 });
  assert.equal(
    typeof stopped === "string" ? stopped : stopped.ended?.because,
    "stopped by lead: false alarm",
  );
  const unasked = applyResponse(runOf(), { step: "stop", answer: "again", by: "lead", why: "", at: 2 });
  assert.match(typeof unasked === "string" ? unasked : "", /is not waiting for an operator/);
});

test("an agent presumed dead can still report the outcome of its step", () => {
  const world = new World();
  world.look("west");
  const [key = ""] = world.inHand.keys();
  const hand = world.inHand.get(key) ?? assert.fail();
  world.dead.add("west");
  world.look("central");
  assert.equal(world.run.progress.stop?.question, "unknown");
  const reported = withEffect(world.run, hand.step, hand.by, { kind: "done", because: "exit code 0" }, 1);
  assert.equal(reported?.progress.stop?.state, "done");
  assert.equal(
    withEffect(reported ?? world.run, hand.step, hand.by, { kind: "failed", because: "" }, 1),
    null,
  );
});

test("a worse version is rolled back automatically, and the region stays drained until the old version runs", () => {
  const orders = { region: "west", service: "orders" };
  const rollout = inSequence([
    { id: "empty", act: { kind: "drain", ...orders } },
    {
      id: "deploy",
      act: command("new", true),
      undo: { kind: "command", run: "old", region: null, repeatable: true },
    },
    { id: "canary", act: { kind: "drain", ...orders, percent: 90 } },
    {
      id: "bake",
      otherwise: "undo",
      act: { kind: "wait", for: { kind: "sound", ...orders, requests: 50, worseBy: 0.01, forMs: 1 } },
    },
    { id: "open", act: { kind: "undrain", ...orders } },
    { id: "served", act: served },
  ]);
  const done = (id: string) =>
    [id, { state: "done", by: "east/1", tries: 1, at: 1, endedAt: 1, because: "" }] as const;
  const run: Run = {
    ...runOf(rollout),
    progress: Object.fromEntries(["empty", "deploy", "canary"].map(done)),
  };
  const world = new World();
  world.run = run;
  world.comparison = "5 of 90 requests failed, elsewhere 0 of 900";
  assert.ok(world.look("east") && world.look("east"));
  assert.deepEqual(
    world.run.steps
      .slice(rollout.length)
      .map(({ id, act }) => [id, "percent" in act ? act.percent : act.kind]),
    [
      ["undo/canary", "drain"],
      ["undo/deploy", "command"],
      ["undo/empty", "undrain"],
      ["undo/served", "wait"],
    ],
  );
  assert.match(world.run.progress.bake?.because ?? "", /5 of 90 requests failed/);
  assert.equal(world.run.progress.open?.state, "skipped");
});

test("a failed step with otherwise: undo rolls back the run", () => {
  const deploy: PlanStep = {
    id: "deploy",
    after: [],
    act: command("new", true),
    otherwise: "undo",
    undo: { kind: "command", run: "old", region: null, repeatable: true },
  };
  const world = new World();
  world.run = runOf([deploy]);
  world.failing.add("deploy");
  world.settle(["east"]);
  assert.deepEqual(
    world.run.steps.map(({ id }) => id),
    ["deploy", "undo/deploy", "undo/served"],
  );
  assert.equal(world.run.ended?.how, "taken-back");
});

test("a rollback skips a step that changed nothing, by its code or by the text that 0.3.0 stored", () => {
  const undone = (outcome: { because: string; code?: string }) => {
    const progress = { requests: { state: "done", by: "west/1", tries: 1, at: 1, ...outcome } } as const;
    return rolledBack({ ...runOf(), progress }, "lead", 2).steps.some(({ id }) => id === "undo/requests");
  };
  assert.equal(undone({ because: "" }), true);
  assert.equal(undone({ because: "any other wording", code: "already-done" }), false);
  assert.equal(undone({ because: "the condition was already met" }), false);
});

test("a verdict names each step that failed, was skipped or has no undo, also in a rollback", () => {
  const verdictOf = (failing: readonly string[], ...answers: readonly RunResponse[]) => {
    const world = new World();
    const undo = { kind: "command", run: "start", region: null, repeatable: false } as const;
    world.run = runOf(
      inSequence([
        { id: "stop", act: command("stop", false), undo },
        { id: "mail", act: command("mail", false) },
        { id: "scale", act: command("scale", false) },
        { id: "served", act: served },
      ]),
    );
    for (const id of failing) world.failing.add(id);
    for (const answer of answers) {
      world.settle(["east"]);
      assert.ok(world.answer((may) => may.find((one) => one === answer)));
    }
    world.settle(["east"]);
    return world.run.ended?.because.replace(/"Run the command (\w+) on a host"/g, "$1").split("; ");
  };
  assert.deepEqual(verdictOf(["mail"], "skip"), [
    "customers are served",
    "the step mail failed, and was skipped",
  ]);
  assert.deepEqual(verdictOf(["mail"], "stop"), ["stopped by lead", "the step mail failed"]);
  assert.deepEqual(verdictOf(["mail"], "undo"), [
    "its steps were rolled back, and customers are served",
    "the step mail failed, and was skipped",
  ]);
  assert.deepEqual(verdictOf(["mail", "undo/stop"], "undo", "skip"), [
    "the rollback is incomplete, and customers are served",
    "the step mail failed, and was skipped",
    "the rollback step start failed, and was skipped",
  ]);
  assert.deepEqual(verdictOf(["scale"], "undo"), [
    "the rollback is incomplete, and customers are served",
    "the step scale failed, and was skipped",
    "the step mail has no undo",
  ]);
});
