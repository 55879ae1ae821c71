/** A timeout of the lab names the check that fails. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ObservedState } from "../../src/lab/observer.ts";
import { failedRecoveryCheck } from "../../src/lab/recovery-checks.ts";

const seen = (epoch: number, incident?: object) =>
  ({
    leases: new Map([["db", { phase: "committed", holder: "pg-north", epoch }]]),
    incidents: new Map(incident ? [[`db-${epoch}`, incident]] : []),
  }) as unknown as ObservedState;

test("a recovery that is not over names what it lacks, with the validation's own reason", () => {
  const steps = [{ name: "recovery checks", outcome: "failed", because: "GET /orders: no response in 2 s" }];
  assert.match(failedRecoveryCheck(seen(1, { status: "declared" }), "db", 1) ?? "", /no new primary/);
  assert.match(failedRecoveryCheck(seen(2), "db", 1) ?? "", /pg-north is primary/);
  assert.match(failedRecoveryCheck(seen(2, { status: "running", steps }), "db", 1) ?? "", /GET \/orders/);
  assert.equal(failedRecoveryCheck(seen(2, { status: "declared", steps }), "db", 1), null);
});
