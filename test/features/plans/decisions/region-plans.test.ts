/**
 * The built-in leave and return plans: planned and unplanned steps, completed steps, and predicted failures.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { PlansView, PlanView } from "../../../../src/core/model/plan.ts";
import { expandPlan } from "../../../../src/features/plans/decisions/expand.ts";
import { planMarkdown, planText, stepsIn } from "../../../../src/features/plans/decisions/page.ts";
import type { PlanFacts } from "../../../../src/features/plans/decisions/region-plans.ts";
import { viewPlan, whyStuck } from "../../../../src/features/plans/decisions/view.ts";
import { storeName } from "../../../../src/sim/shapes.ts";
import { type Seen, seen, topology } from "./seen.ts";

const past = { [`switchover/${storeName}`]: { medianMs: 310, of: 4 } };
const facts = (now: Seen, refusal = "") => ({ topology, view: seen(now), past, whyNoDrain: () => refusal });
const planOf = (name: string) => (given: PlanFacts, region: string) =>
  viewPlan(given, expandPlan(given, `${name} ${region}`) ?? assert.fail(`no plan ${name} ${region}`));
const [leavePlan, returnPlan] = [planOf("leave"), planOf("return")];
const commands = (plan: PlanView, now = plan.now) => stepsIn(plan, now).map(({ command }) => command);

test("the leave plan drains a primary's region before the switchover, and waits for the failover if the region is lost", () => {
  const plan = leavePlan(facts({}), "west");
  assert.equal(plan.now, "planned");
  assert.deepEqual(commands(plan), [
    "holdfast traffic drain west --reason 'leave west'",
    `holdfast switchover ${storeName} --reason 'leave west'`,
    "holdfast status",
  ]);
  assert.deepEqual(plan.steps.find(({ id }) => id === storeName)?.took, { medianMs: 310, of: 4 });
  const dead = leavePlan(facts({ dead: ["west"] }), "west");
  assert.equal(dead.now, "unplanned");
  assert.match(stepsIn(dead, "unplanned")[1]?.text ?? "", /^Wait until another region has taken/);
  assert.deepEqual(
    commands(leavePlan(facts({}), "east")),
    ["holdfast traffic drain east --reason 'leave east'", "holdfast status"],
    "a region that leads nothing only loses its requests",
  );
});

test("a plan marks completed steps, and explains why a step would fail", () => {
  const begun = leavePlan(facts({ drained: { west: 4 } }), "west");
  assert.deepEqual(
    begun.steps.map(({ isDone }) => isDone),
    [true, false, false, false],
  );
  const early = leavePlan(facts({ drained: { west: 4 }, followed: { west: 3 } }), "west");
  assert.equal(early.steps[0]?.isDone, false, "edges still follow an older order");
  const full = leavePlan(facts({}, "central can serve 10 requests/s"), "west");
  assert.equal(full.steps[0]?.problem, "central can serve 10 requests/s");
  const alone = leavePlan(facts({ dead: ["central", "east"] }), "west");
  assert.equal(alone.steps[1]?.problem, "nobody takes over");
  assert.equal(alone.steps[2]?.problem, "nobody takes over", "nor if the region is lost");
  const left = leavePlan(facts({ drained: { west: 4 }, leader: "central" }), "west");
  assert.equal(left.steps.at(-1)?.isDone, true, "customers count once the other steps are done");
});

test("the return plan waits until the region is healthy, then undrains it and fails back", () => {
  const plan = returnPlan(facts({ leader: "central", drained: { west: 4 } }), "west");
  assert.deepEqual(commands(plan), [
    "holdfast status",
    "holdfast traffic undrain west",
    `holdfast failback ${storeName} --to west --reason 'return west'`,
    "holdfast status",
  ]);
  assert.deepEqual(
    plan.steps.map(({ isDone }) => isDone),
    [true, false, false, false],
  );
  assert.equal(commands(returnPlan(facts({}), "east")).length, 3, "no primary belongs to east");
});

test("a printable plan has both cases, every command, and the addresses of components", () => {
  const plan = leavePlan(facts({}), "west");
  const places = [{ region: "west", hasVote: true, parts: ["agent 10.1.0.5:7400"] }];
  const view: PlansView = { region: "central", at: 0, topology: "shop", plans: [plan], places, majority: 2 };
  const page = planMarkdown(view, plan, () => "now");
  for (const { command, until } of plan.steps) assert.ok(page.includes(command) && page.includes(until));
  assert.match(
    page,
    /## If the region answers[\s\S]*## If the region does not answer[\s\S]*10\.1\.0\.5:7400/,
  );
  const text = planText(view, plan, "planned", () => "now");
  assert.match(text, /^leave west, if the region answers[\s\S]*took {7}310 ms, median of 4/);
});

test("a plan that cannot proceed shows the reason and a remedy before its steps", () => {
  assert.equal(whyStuck(seen({ dead: ["west"] }), 2), "");
  assert.match(whyStuck(seen({ dead: ["west", "east"] }), 2), /^only 1 of the agents/);
  const stuck = whyStuck({ ...seen({}), isStoreLost: true }, 2);
  const plan = returnPlan(facts({}), "west");
  const view: PlansView = { region: "central", at: 0, topology: "shop", plans: [], places: [], majority: 2 };
  assert.match(
    planText({ ...view, stuck }, plan, "planned", () => "now"),
    /^return west \(as[\s\S]*central does not reach the control store[\s\S]*systemctl start[\s\S]*\n1\. Wait/,
  );
  assert.doesNotMatch(planText(view, plan, "planned", String), /systemctl/);
});
