/** Automatic degradation: a region is lost, the others cannot carry the load, and later they can again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceRoute } from "../../src/core/model/routing.ts";
import type { Level, Levels } from "../../src/core/model/traffic/degradation.ts";
import { ServiceLevel } from "../../src/edge/levels.ts";
import { Metrics } from "../../src/edge/telemetry/metrics.ts";
import { ServiceBackends } from "../../src/edge/upstreams/service-backend.ts";
import { edgeConfig, folder, startHere, until } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { rules, service, signed, table, target } from "./parts/tables.ts";

const step: Level = { name: "lean", mode: "rw", flags: { heavy: false }, classes: {}, saves: 0.5 };
const levels: Levels = { automatic: 1, flags: { heavy: true }, page: null, steps: [step] };

test("an edge degrades when the remaining regions lack capacity, reports the level, and stays within the allowed level", async () => {
  using state = folder();
  const reported: string[] = [];
  await using west = await startOrigin((request, response) => {
    reported.push(`${request.headers["x-holdfast-level"]} ${request.headers["x-holdfast-flags"]}`);
    response.end("west");
  });
  await using edge = await startHere(edgeConfig(state.path));
  const gone = await startOrigin((_request, response) => response.end());
  await gone[Symbol.asyncDispose]();
  const route = service([target("central", gone.port), target("west", west.port)], {
    rules,
    levels,
    level: 0,
    // Two regions easily carry the load, but west alone cannot carry twenty requests a second.
    capacity: [
      { region: "west", rps: 10, edges: 1 },
      { region: "central", rps: 100_000, edges: 1 },
    ],
  });
  await edge.apply(
    signed(table(1, { regions: { west: "standby", central: "active" }, services: { shop: route } })),
  );
  const ending = new AbortController();
  const load = (async () => {
    while (!ending.signal.aborted) {
      await fetch(`${edge.http}/`).then((answer) => answer.text());
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  })();
  try {
    await until(
      async () => (await fetch(`${edge.http}/`)).headers.get("x-holdfast-level") === "1",
      "it takes level 1",
      20_000,
    );
    assert.match(await edge.metrics(), /holdfast_edge_level_automatic\{service="shop"\} 1\n/);
    assert.match(await edge.metrics(), /holdfast_edge_level_changes_total\{service="shop",to="up"\} 1\n/);
    assert.equal(reported[0], "0 heavy=?1");
    // The request that saw the new level may have been forwarded before the change.
    await fetch(`${edge.http}/`);
    assert.ok(reported.includes("1 heavy=?0"));
    // Once the automatic level is no longer allowed, it drops immediately. An operator's level applies independently.
    const none = { ...route, levels: { ...levels, automatic: 0 } };
    await edge.apply(signed(table(2, { services: { shop: none } })));
    assert.equal((await fetch(`${edge.http}/`)).headers.get("x-holdfast-level"), "0");
    await edge.apply(signed(table(3, { services: { shop: { ...none, level: 1 } } })));
    assert.equal((await fetch(`${edge.http}/`)).headers.get("x-holdfast-level"), "1");
  } finally {
    ending.abort();
    await load;
  }
});

/** A service of this edge, which the test samples once a second instead of the timer. */
function shopAt(route: ServiceRoute) {
  const plans = new ServiceBackends("west", new Metrics(), 30_000);
  let generation = 0;
  const follow = (next: ServiceRoute) => plans.applyTable(table(++generation, { services: { shop: next } }));
  follow(route);
  const plan = plans.find("shop", "/");
  assert.ok(plan);
  const level = new ServiceLevel(plan);
  let second = 0;
  return {
    level,
    follow,
    /** The level after this many seconds at this request rate. */
    after(seconds: number, requests: number, beside = 0): number {
      for (let look = 0; look < seconds; look++) {
        for (let request = 0; request < requests; request++) level.countRequest();
        second++;
        level.sample(second * 1000, 1000, beside);
      }
      return level.current.level;
    },
    [Symbol.dispose]: () => void plans.close(),
  };
}

const carried = { levels, level: 0, capacity: [{ region: "west", rps: 100, edges: 1 }] };

test("an automatic level is lifted after a period of low load, and an operator's level stays", () => {
  using shop = shopAt(service([target("west", 1)], carried));
  assert.equal(shop.after(10, 90), 0);
  assert.equal(shop.after(10, 150), 1);
  assert.equal(shop.after(25, 20), 1);
  assert.equal(shop.after(15, 20), 0);
  shop.follow(service([target("west", 1)], { ...carried, level: 1 }));
  assert.equal(shop.after(100, 20), 1);
  assert.equal(shop.level.automatic, 0);
});

test("the load of the edge's other workers counts towards the level", () => {
  using shop = shopAt(service([target("west", 1)], carried));
  assert.equal(shop.after(10, 60), 0);
  assert.equal(shop.after(10, 60, 60), 1);
});

test("requests from before a service had degradation levels do not count as load", () => {
  using shop = shopAt(service([target("west", 1)]));
  for (let request = 0; request < 100_000; request++) shop.level.countRequest();
  shop.follow(service([target("west", 1)], carried));
  assert.equal(shop.after(10, 50), 0);
});
