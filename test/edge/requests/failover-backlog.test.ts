/** For 30 s after a failover, queueing in the primary's region counts as a temporary backlog, not as overload. This file replaces the clock: @own-process */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type ChoiceFacts, targetWithCapacity } from "../../../src/edge/requests/target-choice.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { ServiceBackends } from "../../../src/edge/upstreams/service-backend.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { service, table, target } from "../parts/tables.ts";

function afterFailover(t: TestContext, ms: number) {
  const clock = { now: 0 };
  t.mock.method(performance, "now", () => clock.now);
  const backends = new ServiceBackends("west", new Metrics(), 0);
  t.after(() => backends.close());
  const prefer = { regions: ["central"], overflowIn: ["west"] };
  const orders = service([target("central", 1), target("west", 2)], { prefer });
  backends.applyTable(table(1, { services: { orders } }));
  const backend = backends.find("orders", "/")!;
  backend.primaryChanged(monotonicNow());
  clock.now += ms;
  return { backend, clock, central: backend.upstreams[0]! };
}

for (const [ms, isBacklog] of [
  [20_000, true],
  [31_000, false],
] as const) {
  test(`${ms} ms after a failover, queueing in the preferred region makes the edge serve ${isBacklog ? "no" : "all"} new users locally`, (t) => {
    const { backend, clock, central } = afterFailover(t, ms);
    for (const waitedMs of [10, 3000, 3000, 3000, 3000, 3000]) {
      clock.now += 500;
      backend.recordResponse({ kind: "GET /", target: central, waitedMs, isLongPoll: false }, 200);
    }
    assert.equal(backend.overflow?.newUserShare(monotonicNow()), isBacklog ? 0 : 1);
  });

  test(`${ms} ms after a failover, a request beyond the concurrency limit is ${isBacklog ? "held before it is sent" : "sent at once"}`, (t) => {
    const { backend, clock, central } = afterFailover(t, ms);
    for (const upstream of backend.upstreams) upstream.inFlight = upstream.limit;
    const scope = {
      backend,
      context: { outages: { hadOutageSince: () => false } },
      class: { priority: "standard" },
      request: { upstream: { method: "GET", path: "/" } },
    };
    const arrival = { arrivedAt: monotonicNow(), stalledMs: 0, callerDeadlineMs: Number.POSITIVE_INFINITY };
    const facts = { scope, picker: backend.picker, tried: [], key: null, arrival } as unknown as ChoiceFacts;
    assert.equal(targetWithCapacity(central, facts), isBacklog ? null : central);
    clock.now += backend.route.rules.holdMaxMs;
    assert.equal(targetWithCapacity(central, facts), central);
  });
}
