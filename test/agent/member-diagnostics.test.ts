/** What the status says about a member whose agent has stopped reporting. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnoseMember, type MemberFacts } from "../../src/agent/status/member-diagnostics.ts";
import { saturationDiagnostic } from "../../src/core/model/database/saturation.ts";

test("a member on a silent host is no longer called saturated", () => {
  const report = { remarks: [saturationDiagnostic([{ CPU: 120 }, { CPU: 120 }], 1)] };
  const facts = { dataStore: { name: "shop-db" }, member: { name: "pg-west" }, report, reports: new Map() };
  const keys = (isSilent: boolean) =>
    diagnoseMember({ ...facts, isReporting: true, isSilent } as unknown as MemberFacts).map(({ key }) => key);
  assert.deepEqual([keys(false), keys(true)], [["saturated"], []]);
});
