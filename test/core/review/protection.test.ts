/** How urgently lost redundancy and break-glass access are reported. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AlertRecord } from "../../../src/core/model/notification.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { hasLastedLongEnough, markedSent, nextAlertStep } from "../../../src/core/review/alert.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { about, led, lost, unprotected, whole } from "./worlds.ts";

/** Returns what the operator has to do, and the codes that page after 30 s. */
function urgencyOf(change: Partial<StatusView>) {
  const view = { ...whole, ...change };
  const pages = conditionsOf(view).filter(
    (one) => one.severity === "error" && hasLastedLongEnough(one, 30_000),
  );
  return [about(view).you, ...pages.map(({ code }) => code)];
}

test("commits without a standby need an operator now only under an RPO of zero", () => {
  const alone = { ...led, takeover: unprotected, durable: { acknowledgements: 0, standbys: [] } };
  assert.deepEqual(urgencyOf({ dataStores: [alone] }), ["rest"]);
  assert.deepEqual(urgencyOf({ dataStores: [{ ...alone, isRpoZero: true }] }), ["act", "unprotected"]);
  assert.equal(urgencyOf({ ...lost, dataStores: [{ ...alone, isRpoZero: true }] })[0], "act");
});

test("a dead etcd member pages only if etcd cannot tolerate another failure", () => {
  const silentStoreMembers = ["https://west.example:2379"];
  assert.deepEqual(urgencyOf({ silentStoreMembers, spareStoreMembers: 1 }), ["rest"]);
  assert.deepEqual(urgencyOf({ silentStoreMembers, spareStoreMembers: 0 }), ["act", "store-member-silent"]);
});

test("a gap in an archive pages unless another destination is complete", () => {
  const complete = {
    dataStore: "orders",
    place: "nas",
    by: "east",
    from: 1,
    completeAt: 1,
    behindMs: 0,
    problem: "",
    restoreMs: null,
    restoreWithinMs: null,
    proof: null,
  };
  const broken = { ...complete, place: "bucket", from: null, hasGap: true } as const;
  assert.deepEqual(urgencyOf({ archives: [broken, complete] }), ["rest"]);
  assert.deepEqual(urgencyOf({ archives: [broken] }), ["act", "archive"]);
});

test("each break-glass access reaches a pager at once, also if it is closed or an alert is open", () => {
  const notifiers = [{ name: "pager", urgency: "page", to: { kind: "webhook", url: "" } }] as const;
  let alarm: AlertRecord | null = null;
  for (const [index, field] of ["breakGlass", "closedBreakGlass"].entries()) {
    const now = 1000 * (index + 1);
    const view = { ...whole, [field]: [{ id: field, by: "root", why: "login is down", until: 9000 }] };
    const activeConditions = conditionsOf(view)
      .filter((one) => hasLastedLongEnough(one, 0))
      .map((condition) => ({ condition, since: now }));
    const { record, due } = nextAlertStep(alarm, {
      now,
      self: "east",
      activeConditions,
      view,
      notifiers,
      link: "",
    });
    assert.equal(due.length, 1, field);
    alarm = record && markedSent(record, "pager", index + 1);
  }
});
