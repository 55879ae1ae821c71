/** Scheduled drills move a primary only while one more failure is tolerable, and record the result. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { OutlookView } from "../../../src/core/model/review/recent.ts";
import type { Run } from "../../../src/core/model/run.ts";
import type { SituationView } from "../../../src/core/model/situation.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";
import {
  drillOfRun,
  isQuietHour,
  isScheduledDrillDue,
  scheduledDrillRefusal,
} from "../../../src/core/review/scheduled-drill.ts";
import { drillPlanName, expandPlan } from "../../../src/features/plans/decisions/expand.ts";
import { operation } from "../../features/operations/examples.ts";
import { type Seen, seen, topology } from "../../features/plans/decisions/seen.ts";

const day = 86_400_000;
const policy = { hour: 3, everyMs: 30 * day };
const now = Date.parse("2026-12-23T03:10:00Z");

test("a scheduled drill is due in its hour, a month after the last change of primary", () => {
  const moved = (...days: readonly number[]) =>
    isScheduledDrillDue(
      policy,
      days.map((ago) => ({ impactAt: now - ago * day })),
      now,
    );
  assert.deepEqual([moved(31), moved(90, 31), moved(90, 29), moved()], [true, true, false, false]);
  assert.deepEqual(
    [now, now + 3_600_000, now + day].map((at) => isQuietHour(policy, at)),
    [true, false, true],
  );
});

const well: SituationView = {
  customers: { tone: "good", text: "Customers are served", served: "yes" },
  you: "rest",
  now: [],
  byItself: [],
  byMorning: [],
  writes: [],
  whenYouLike: [],
  until: "",
};
const fine: OutlookView = {
  regions: [
    { region: "west", severity: "pause", writesWithinMs: 2000, effects: ["writes pause"] },
    { region: "east", severity: "fine", writesWithinMs: null, effects: [] },
  ],
};

test("a scheduled drill starts only while the installation is healthy and can tolerate one more failure", () => {
  const why = (
    observation: Seen = {},
    account: Partial<SituationView> = {},
    severity: "fine" | "down" = "fine",
    more: Partial<StatusView> = {},
  ) =>
    scheduledDrillRefusal(
      { ...seen(observation), ...more },
      { ...well, ...account },
      {
        regions: [
          ...fine.regions,
          { region: "central", severity, writesWithinMs: null, effects: ["writes stop"] },
        ],
      },
    );
  assert.equal(why(), "");
  const todo = { key: "x", text: "a copy is missing", advice: "", urgency: "look" } as const;
  assert.equal(why({}, { byMorning: [todo] }), "a copy is missing");
  assert.equal(why({}, {}, "down"), "if central failed, writes stop");
  assert.equal(why({}, {}, "fine", { mode: "approve" }), "the mode is approve");
  for (const kind of ["drain", "plan", "restart", "upgrade"] as const)
    assert.equal(why({}, {}, "fine", { operations: [operation(kind)] }), `the ${kind} is in progress`);
  const parts = seen({}).dataStores.map((store) => ({ ...store, partOf: "shop-db" }));
  assert.equal(why({}, {}, "fine", { dataStores: parts }), "all data stores are active-active");
});

test("a scheduled drill moves each primary away and back, and records the longest pause", () => {
  const facts = {
    topology: { ...topology, rehearse: policy },
    view: seen({ leader: "central" }),
    past: {},
    whyNoDrain: () => "",
  };
  const steps = expandPlan(facts, drillPlanName)?.steps ?? [];
  assert.deepEqual(
    steps.map(({ act }) => (act.kind === "failback" ? `back to ${act.toRegion}` : act.kind)),
    ["switchover", "wait", "back to central", "wait"],
  );
  assert.equal(expandPlan({ ...facts, topology }, drillPlanName), null, "it is not wanted");
  const done = { state: "done", by: "west/1", tries: 1, at: now, endedAt: now + 900, because: "" } as const;
  const run: Run = {
    schema: 1,
    id: "r",
    request: "r",
    writes: 9,
    plan: drillPlanName,
    region: null,
    now: "planned",
    by: "holdfast",
    why: "",
    at: now,
    steps,
    progress: Object.fromEntries(steps.map(({ id }) => [id, done])),
    answers: [],
    isBack: false,
    ended: { how: "done", at: now + 5000, because: "customers are served" },
  };
  const change = (impactAt: number, t5Writable: number) =>
    ({ impactAt, chronicle: { ...emptyTimeline, t5Writable } }) as IncidentRecord;
  const incidents = [change(now + 100, 300), change(now + 2000, 450), change(now - 40 * day, 9000)];
  const drill = drillOfRun(run, incidents, { rtoMs: 5000, version: "0.3.0" });
  assert.deepEqual([drill.outcome, drill.recoveredMs, drill.failure], ["met", 450, "switchover"]);
  assert.equal(drillOfRun(run, incidents, { rtoMs: 400, version: "0.3.0" }).outcome, "missed");
  const sqlAlone = drillOfRun(run, incidents, { rtoMs: Math.min(), version: "0.3.0" });
  assert.deepEqual([sqlAlone.outcome, sqlAlone.objectives], ["met", []], "no service has an objective");
  const stopped: Run = { ...run, ended: { how: "taken-back", at: now + 5000, because: "central hangs" } };
  assert.deepEqual(drillOfRun(stopped, incidents, { rtoMs: 5000, version: "0.3.0" }).problems, [
    "central hangs",
  ]);
});
