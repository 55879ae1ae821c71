/** When an overloaded service's requests may be refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Overload, refusesAfterMs } from "../../../src/core/traffic/admission/overload.ts";

test("OVERLOAD-6: refusals begin only once the service has stopped reporting unconfirmed commits", () => {
  const overload = new Overload();
  for (let at = 0; at <= 60_000; at += 100) overload.gaveUp(2000, at);
  assert.deepEqual([overload.isActive(60_000), overload.mayClear(60_000)], [true, false]);
  overload.storeFailed(60_000);
  assert.deepEqual(
    [60_000, 60_000 + refusesAfterMs].map((at) => overload.mayClear(at)),
    [true, false],
  );
});
