/** Fault-free simulations from `npm run bench -- healthy-worlds`, including seeds in which an earlier routing rule caused harm. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compareBalancers, harms, knownWorse } from "../../sim/traffic/healthy/simulation.ts";
import { healthyWorldOf } from "../../sim/traffic/healthy/world.ts";

test("without a fault, edges cause no more failed requests, duplicate executions or logouts than a plain load balancer", async () => {
  for (const seed of [
    1, 2, 3, 4, 14, 18, 35, 40, 61, 70, 77, 87, 90, 95, 20018, 20170, 20199, 20249, 20368, 21081, 21172,
    21430, 22057, 22611, 102054, 102838, 102947, 106210, 203607, 209384, 301579,
  ]) {
    const { edges, local } = await compareBalancers(healthyWorldOf(seed));
    assert.ok(0 < edges.requests);
    assert.deepEqual(
      harms.filter((harm) => local[harm] < edges[harm]),
      [],
      `world ${seed}`,
    );
  }
});

test("known limitation: in the seeds of knownWorse, edges fail exactly one request more than a plain load balancer", async () => {
  for (const [seed, harm] of knownWorse) {
    const { edges, local } = await compareBalancers(healthyWorldOf(seed));
    assert.equal(edges[harm], local[harm] + 1, `world ${seed} has changed: update knownWorse`);
  }
});
