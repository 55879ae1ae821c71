/** A failover whose checks fail, in a simulated world. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recordKeys } from "../../src/core/model/record.ts";
import type { IncidentRecord } from "../../src/core/review/incident.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { plainShape, storeName } from "../../src/sim/shapes.ts";
import { World } from "../../src/sim/world.ts";

test("the incident is stored unvalidated while a check fails, and validated once it passes", (t) => {
  const world = new World({
    seed: 1,
    shape: plainShape,
    store: "etcd",
    clients: 1,
    thinkMs: 1000,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  new FaultInjector(world).plan([
    { kind: "kill-region", at: seconds(15), a: 0, b: 0, lasts: seconds(60), size: 0 },
  ]);
  const stateAt = (second: number) => {
    world.run(seconds(second));
    const incident = world.store.records.get(recordKeys.incident(`${storeName}-2`))?.record as IncidentRecord;
    return [incident.status, incident.chronicle.t7Validated !== null];
  };
  const check = t.mock.method(world, "whyNotServing", () => "a check fails");
  assert.deepEqual(stateAt(45), ["running", false]);
  check.mock.restore();
  assert.deepEqual(stateAt(55), ["declared", true]);
});
