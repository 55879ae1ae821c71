/** When agents restart members after a package update, and which ones. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decideRestart } from "../../../src/core/decide/restart.ts";
import { replacedProgramsKey, updateRestartPrefix } from "../../../src/core/model/package-update.ts";
import type { MemberReport, RequestRecord } from "../../../src/core/model/record.ts";
import { decideUpdateRestart, type UpdateFacts } from "../../../src/features/package-updates/decisions.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../../core/parts/lease.ts";
import { reportOn } from "../../core/parts/member.ts";
import { requestFor } from "../../core/parts/request.ts";

const updated = (code: string) => ({
  remarks: [{ key: replacedProgramsKey, code, urgency: null, text: "" }],
});
const streaming = { state: "standby", streaming: true, epoch: committedLease.epoch } as const;
const reportsWith = (central: Partial<MemberReport>) =>
  new Map([
    ["pg-west", reportOn("", { state: "primary", ...updated("installed") })],
    ["pg-central", reportOn("", { ...streaming, ...central })],
    ["pg-east", reportOn("", { ...streaming, ...updated("installed") })],
  ]);
const earlier = (status: RequestRecord["status"], ageMs: number) => ({
  requests: [{ record: requestFor("restart", null, { id: `${updateRestartPrefix}1`, status }), ageMs }],
});

test("only a healthy, idle data store restarts automatically, and only if nothing forbids it", () => {
  const usual: UpdateFacts = {
    mode: "auto",
    isEnabled: true,
    reports: reportsWith({}),
    requests: [],
    operation: undefined,
    refusal: undefined,
  };
  const cases: readonly (readonly [Partial<UpdateFacts>, string])[] = [
    [{}, "restart"],
    [{ reports: new Map([["pg-west", reportOn("", { state: "primary" })]]) }, "none"],
    [{ isEnabled: false }, "disabled"],
    [{ mode: "approve" }, "mode"],
    [{ refusal: "a change freeze" }, "guardrail"],
    [{ operation: "maintenance" }, "busy"],
    [{ reports: reportsWith({ streaming: false }) }, "unhealthy"],
    [{ reports: reportsWith(updated("installing")) }, "installing"],
    [{ reports: reportsWith(updated("unusable")) }, "installing"],
    [earlier("running", 0), "none"],
    [earlier("failed", 600_000), "backoff"],
    [earlier("succeeded", 600_000), "restart"],
  ];
  for (const [change, expected] of cases) {
    const decision = decideUpdateRestart({ ...usual, ...change });
    assert.equal(decision.kind === "wait" ? decision.code : decision.kind, expected);
  }
});

test("updated standbys restart first, then the primary in place, and no other member (RESTART-5)", () => {
  const [dataStore] = topologyOf(plainShape).dataStores;
  assert.ok(dataStore);
  const facts = {
    dataStore,
    lease: committedLease,
    reports: reportsWith({}),
    canHandOver: true,
    isAfterUpdate: true,
  };
  const after = (...done: string[]) =>
    decideRestart({ ...facts, progress: { members: done, done, turn: null } });
  assert.deepEqual(after(), { kind: "restart", next: { member: "pg-east", how: "start" } });
  assert.deepEqual(after("pg-east"), { kind: "restart", next: { member: "pg-west", how: "in-place" } });
  assert.deepEqual(after("pg-east", "pg-west"), { kind: "finished" });
});
