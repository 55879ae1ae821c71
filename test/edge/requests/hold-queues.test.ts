/** The order, the cost and the bounds of the hold queues. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { HoldQueue, type Waiter } from "../../../src/edge/requests/hold-queue.ts";
import { HoldQueues } from "../../../src/edge/requests/hold-queues.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import type { ServiceBackend } from "../../../src/edge/upstreams/service-backend.ts";
import { rules } from "../parts/tables.ts";

const priorities = ["critical", "standard", "sheddable"] as const;
const plain: Waiter = {
  priority: "standard",
  arrivedAt: 0,
  places: 1,
  lane: null,
  isPaced: false,
  resume() {},
  evict() {},
};

test("QUEUE-1: requests leave by priority and age, and a lane that must wait costs one examination", async () => {
  const request = fc.record({
    priority: fc.constantFrom(...priorities),
    arrivedAt: fc.nat(20),
    lane: fc.constantFrom("a", "b", "blocked"),
  });
  const rankOf = (one: Pick<Waiter, "priority" | "arrivedAt">) =>
    100 * priorities.indexOf(one.priority) + one.arrivedAt;
  await fc.assert(
    fc.property(fc.array(request, { size: "medium" }), (requests) => {
      const queue = new HoldQueue();
      const left: number[] = [];
      let examined = 0;
      for (const one of requests) {
        const waiter: Waiter = {
          ...plain,
          ...one,
          resume() {
            examined++;
            queue.remove(waiter);
            if (one.lane === "blocked") queue.add(waiter);
            else left.push(rankOf(one));
          },
        };
        queue.add(waiter);
      }
      assert.ok(queue.release(1000));
      assert.deepEqual(
        left,
        requests
          .filter(({ lane }) => lane !== "blocked")
          .map(rankOf)
          .sort((a, b) => a - b),
      );
      assert.equal(examined, left.length + Math.min(1, queue.size));
    }),
  );
});

test("QUEUE-2, QUEUE-3: a service gives back what it has borrowed, its lowest priority first, and an explicit limit stands alone", () => {
  const queues = new HoldQueues(new Metrics(), { requests: 10, bytes: 2 ** 30 });
  const backendWith = (more: object) => ({ route: { rules: { ...rules, ...more } } }) as ServiceBackend;
  const shared = { adaptive: ["holdMaxCount"] };
  const [widget, orders, fixed] = [
    backendWith(shared),
    backendWith(shared),
    backendWith({ holdMaxCount: 3 }),
  ];
  const evicted: string[] = [];
  const admitted = (backend: ServiceBackend, count: number, more: Partial<Waiter> = {}) =>
    Array.from({ length: count }).filter(() => {
      const waiter: Waiter = {
        ...plain,
        ...more,
        evict() {
          evicted.push(waiter.priority);
          queues.remove(backend, waiter);
        },
      };
      return queues.add(backend, waiter);
    }).length;
  assert.equal(admitted(widget, 20, { priority: "sheddable" }), 10);
  assert.equal(admitted(widget, 6, { priority: "critical" }), 6);
  assert.deepEqual([queues.isHalfFull(orders), queues.isHalfFull(fixed)], [true, false]);
  assert.equal(admitted(orders, 20), 5);
  assert.equal(admitted(fixed, 20, { places: 0 }), 3);
  assert.deepEqual(evicted, [...Array(10).fill("sheddable"), "critical"]);
  assert.deepEqual(
    [widget, orders, fixed].map((one) => queues.heldOf(one)),
    [5, 5, 3],
  );
});
