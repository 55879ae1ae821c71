/** What the sessions of a gate share. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SessionGroup } from "../../../src/edge/sql/gate/session-group.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";

test("a gate keeps its cached catalog across lease renewals, and discards it in a new epoch", () => {
  const group = new SessionGroup({
    member: "pg-west",
    target: { host: "127.0.0.1", port: 1 },
    tls: null,
    edges: { recordHeartbeat: () => undefined, tryAccept: () => false },
    metrics: new Metrics(),
    isForReaders: false,
  });
  const catalogIn = (epoch: number) => {
    const never = Number.POSITIVE_INFINITY;
    group.applyCommand({ epoch, mode: "open", holdAt: never, cutAt: never });
    return group.catalogOf("orders");
  };
  const first = catalogIn(1);
  assert.equal(catalogIn(1), first);
  assert.notEqual(catalogIn(3), first);
});
