/** The order in which containers that were told to stop give up their roles. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  nextHandoverStep,
  nextUpgradeStep,
  restartMarker,
} from "../../../src/cli/container/handover-step.ts";
import type { StatusView } from "../../../src/core/model/status.ts";

/** The primary is in a. `maintenance`: region -> its reason. */
function viewOf(
  maintenance: Readonly<Record<string, string>> = {},
  standbys = ["b", "c"],
  down = "",
): StatusView {
  const regions = ["a", "b", "c"];
  const members = regions.map((name) => ({ name, region: name, streaming: name !== down }));
  return {
    requests: [],
    dataStores: [
      {
        name: "db",
        primary: { member: "a", region: "a" },
        durable: { acknowledgements: 1, standbys },
        members,
      },
    ],
    regions: regions.map((name) => ({
      name,
      agentAlive: name !== down,
      drains: name in maintenance ? [{ maintenance: { led: [] }, why: maintenance[name] }] : [],
    })),
  } as unknown as StatusView;
}

const stepsIn = (view: StatusView, isUrgent = false) =>
  ["a", "b"].map((host) => nextHandoverStep(view, host, isUrgent).kind);

test("a stopping host enters maintenance, and then switches its primary over or waits until it is no synchronous standby", () => {
  assert.deepEqual(stepsIn(viewOf()), ["begin", "begin"]);
  assert.deepEqual(stepsIn(viewOf({ a: restartMarker })), ["switchover", "wait"]);
  assert.deepEqual(stepsIn(viewOf({ b: restartMarker })), ["wait", "wait"]);
  assert.deepEqual(stepsIn(viewOf({ b: restartMarker }, ["c"])), ["wait", "stop"]);
});

test("two hosts that entered maintenance at once both leave it again, but an operator's maintenance is never cancelled", () => {
  assert.deepEqual(stepsIn(viewOf({ a: restartMarker, b: restartMarker })), ["withdraw", "withdraw"]);
  assert.deepEqual(stepsIn(viewOf({ a: restartMarker, b: "new disks" })), ["wait", "wait"]);
});

test("while a region is down the others wait, and a primary that runs out of time still switches over", () => {
  assert.deepEqual(stepsIn(viewOf({}, ["b"], "c")), ["wait", "wait"]);
  assert.deepEqual(stepsIn(viewOf({}, ["b"], "c"), true), ["switchover", "wait"]);
});

test("an upgrade waits for another working member and the control store, even if its maintenance was refused", () => {
  const view = viewOf();
  const dataStores = view.dataStores.map((store) => ({
    ...store,
    members: store.members.map((member) => ({ ...member, streaming: false })),
  }));
  assert.deepEqual(
    [view, { ...view, dataStores }, { ...view, isStoreLost: true as const }, viewOf({}, ["b"], "c")].map(
      (one) => nextUpgradeStep(one, "a", true).kind,
    ),
    ["switchover", "wait", "wait", "wait"],
  );
});
