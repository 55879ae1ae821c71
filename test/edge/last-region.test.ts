/** An edge ignores a drain or a divert when it finds all other regions down, without waiting for a new routing table. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { RoutingTable, ServiceRoute, Target } from "../../src/core/model/routing.ts";
import { edgeConfig, folder, startHere, until } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { patient, service, signed, table, target } from "./parts/tables.ts";

type Order = (
  west: Target,
  central: Target,
) => { route: Partial<ServiceRoute>; regions?: RoutingTable["regions"] };

/** An edge in west. A region that is down responds with 502, as its ingress would. */
async function startWorld(order: Order) {
  const state = folder();
  const down = new Set<string>();
  const seen = { westRequests: 0, centralChecks: 0 };
  const named = (name: string) =>
    startOrigin(({ url }, response) => {
      if (name === "west" && url !== "/healthz") seen.westRequests++;
      if (name === "central" && url === "/healthz") seen.centralChecks++;
      response.writeHead(down.has(name) ? 502 : 200).end(name);
    });
  const [west, central] = await Promise.all([named("west"), named("central")]);
  const edge = await startHere(edgeConfig(state.path));
  const targets = [target("west", west.port), target("central", central.port)] as const;
  const { route, regions } = order(...targets);
  const orders = service(targets, { rules: { ...patient, holdMaxMs: 60_000 }, ...route });
  await edge.apply(signed(table(1, { services: { orders }, ...(regions && { regions }) })));
  return {
    down,
    seen,
    stopCentral: () => central[Symbol.asyncDispose](),
    async ask(path = "/") {
      const response = await fetch(`${edge.http}${path}`);
      return `${response.status} ${await response.text()}`.trim();
    },
    async [Symbol.asyncDispose]() {
      for (const part of [edge, west, central]) await part[Symbol.asyncDispose]();
      state[Symbol.dispose]();
    },
  };
}

const regionDrain: Order = () => ({
  route: {},
  regions: { west: "drained", central: "active", east: "standby" },
});
const orders: Readonly<Record<string, Order>> = {
  "a drain of the region": regionDrain,
  "a drain of the service": (west, central) => ({ route: { targets: [central], drained: [west] } }),
  "a divert": () => ({
    route: {
      classes: [{ name: "all", priority: "standard", paths: ["/*"], divertTo: ["central"] }],
      levels: {
        automatic: 0,
        page: null,
        flags: {},
        steps: [{ name: "lean", mode: "rw", flags: {}, classes: { all: "divert" }, saves: 0 }],
      },
      level: 1,
    },
  }),
};

describe("drains and diverts when the only other region fails", { concurrency: true }, () => {
  for (const [name, order] of Object.entries(orders))
    test(`DRAIN-5: ${name} is ignored when the other region is down, and no request fails`, async () => {
      await using world = await startWorld(order);
      assert.equal(await world.ask(), "200 central");
      await world.stopCentral();
      assert.equal(await world.ask(), "200 west");
    });

  test("DRAIN-5: /.holdfast/servez of a drained edge returns 200 only while the other region is down, even without user traffic", async () => {
    await using world = await startWorld(regionDrain);
    const becomes = (result: string) =>
      until(async () => (await world.ask("/.holdfast/servez")) === result, result, 60_000);
    await becomes("503 region-drained");
    world.down.add("central");
    await becomes("200 ok");
    assert.equal(await world.ask(), "200 west");
    world.down.clear();
    await becomes("503 region-drained");
    assert.equal(await world.ask(), "200 central");
  });

  test("DRAIN-6: a drain stays in effect if health checks fail in every region", async () => {
    await using world = await startWorld(regionDrain);
    world.down.add("central").add("west");
    assert.equal(await world.ask("/.holdfast/servez"), "503 region-drained");
    await until(async () => 9 <= world.seen.centralChecks, "the checks have failed for over 3 s", 60_000);
    assert.equal(await world.ask(), "502 central");
    assert.equal(world.seen.westRequests, 0);
  });
});
