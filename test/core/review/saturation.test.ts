/** A saturated primary is named as the cause of its clients' failures. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { saturationDiagnostic } from "../../../src/core/model/database/saturation.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { causesOf } from "../../../src/core/review/causes.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { verdictOf } from "../../../src/core/review/verdict.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { seen } from "../../features/plans/decisions/seen.ts";

const busy = { "Lock:tuple": 30, CPU: 90 };

function viewWith(saturated: string, isFailing: boolean): StatusView {
  const view = seen({});
  const remarks = [saturationDiagnostic([busy, busy], 2) ?? assert.fail()];
  const failing = { level: "outage", forMs: 20_000, errors: 9, total: 10 };
  const subject = (kind: string, name: string) => ({
    kind,
    name,
    regions: [{ region: "west", waiting: 0, failing }],
    burns: [],
  });
  const subjects = isFailing
    ? [subject("sql", storeName), subject("http", "web"), subject("http", "static")]
    : [];
  return {
    ...view,
    services: [
      { ...view.services[0], name: "web", dataStores: [storeName] },
      { ...view.services[0], name: "static", dataStores: [] },
    ],
    dataStores: view.dataStores.map((store) => ({
      ...store,
      members: store.members.map((member) => (member.name === saturated ? { ...member, remarks } : member)),
    })),
    outcomes: { subjects, checks: [], unmeasured: [] },
  } as unknown as StatusView;
}

const causesIn = (view: StatusView) =>
  causesOf(conditionsOf(view)).map(({ key, severity, effects }) => [
    key,
    severity,
    effects.map((one) => one.key),
  ]);

test("a member is saturated after two samples with many busy backends for its cores", () => {
  assert.match(
    saturationDiagnostic([busy, busy], 2)?.text ?? "",
    /120 busy .* 90 for CPU and 30 for Lock:tuple/,
  );
  assert.equal(saturationDiagnostic([busy], 2), null);
  assert.equal(saturationDiagnostic([{}, busy], 2), null);
  assert.equal(saturationDiagnostic([busy, busy], 64), null);
  assert.equal(saturationDiagnostic([{ CPU: 10 }, { CPU: 10 }], 1), null);
});

test("a saturated primary pages in place of its own clients' failures, which lose their advice", () => {
  const view = viewWith("pg-west", true);
  assert.deepEqual(causesIn(view), [
    ["saturated/pg-west", "error", [`sql-failing/${storeName}`, "service-failing/web"]],
    ["service-failing/static", "error", []],
  ]);
  assert.equal(conditionsOf(view).find(({ code }) => code === "sql-failing")?.advice, "");
});

test("a saturated primary whose clients are served is a warning, and is in the headline", () => {
  const view = viewWith("pg-west", false);
  assert.deepEqual(causesIn(view), [["saturated/pg-west", "warning", []]]);
  const { tone, served, text } = verdictOf(view, conditionsOf(view));
  assert.deepEqual([tone, served, text.includes("pg-west")], ["warn", "yes", true]);
});

test("a saturated standby explains no failure", () => {
  assert.ok(causesOf(conditionsOf(viewWith("pg-east", true))).every(({ effects }) => effects.length === 0));
});
