/** How an edge applies the preferred region of a route. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceRoute } from "../../../src/core/model/routing.ts";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

test("requests go to a preferred standby region, within sovereignty, affinity and drains", async () => {
  using state = folder();
  await using origin = await startOrigin((_, response) => response.setHeader("set-cookie", "id=1").end());
  await using edge = await startHere(edgeConfig(state.path));
  const [west, east] = [target("west", origin.port), target("east", origin.port)];
  let generation = 0;
  const apply = (more: Partial<ServiceRoute>) => {
    const orders = service([west, east], { rules: patient, prefer: { regions: ["east"] }, ...more });
    return edge.apply(signed(table(++generation, { services: { orders } })));
  };
  const regionOf = async (init: RequestInit = {}, path = "/") =>
    (await fetch(edge.http + path, init)).headers.get("x-holdfast-region");
  const post = { method: "POST" };

  await apply({});
  assert.deepEqual([await regionOf(), await regionOf(post)], ["east", "east"]);

  const limits = [{ when: { kind: "path", prefix: "/eu" }, regions: ["west"] }] as const;
  await apply({
    prefer: { regions: ["east"], writesOnly: true },
    traffic: { sovereignty: { limits, others: "allow" } },
  });
  assert.deepEqual(
    [await regionOf(), await regionOf(post), await regionOf(post, "/eu")],
    ["west", "east", "west"],
  );

  await apply({ traffic: { affinity: { kind: "cookie", name: "id" } } });
  assert.equal(await regionOf(), "east");
  for (const region of ["west", "east"])
    assert.equal(await regionOf({ headers: { cookie: `id=1; holdfast-route-orders=${region}.x` } }), region);

  await apply({ traffic: { affinity: { kind: "client" } } });
  assert.equal(await regionOf(), "west");

  await apply({ targets: [west, { ...east, keeps: 1e-9 }] });
  assert.equal(await regionOf(), "west");
});

test("an edge stops forwarding a service that is faster locally, until the primary moves", async () => {
  using state = folder();
  await using near = await startOrigin((_, response) => response.end());
  await using far = await startOrigin((_, response) => void setTimeout(() => response.end(), 200));
  await using edge = await startHere(edgeConfig(state.path));
  const targets = [target("west", near.port), target("central", far.port), target("east", far.port)];
  const apply = (generation: number, region: string) => {
    const orders = service(targets, { rules: patient, prefer: { regions: [region], optionalIn: ["west"] } });
    return edge.apply(signed(table(generation, { services: { orders } })));
  };
  const regionOf = async () => (await fetch(edge.http)).headers.get("x-holdfast-region");
  const regionsOf = async (length: number) => [
    ...new Set(await Promise.all(Array.from({ length }, regionOf))),
  ];

  await apply(1, "east");
  assert.deepEqual([await regionsOf(10), await regionsOf(10)], [["east"], ["east"]]);
  for (let sample = 0; sample < 20; sample++) await regionOf();
  await apply(2, "east");
  assert.deepEqual(await regionsOf(5), ["west"]);
  await apply(3, "central");
  assert.deepEqual(await regionsOf(5), ["central"]);
});

test("the first local sample is a read, and is forwarded too if it is slow", async () => {
  using state = folder();
  const sampled: unknown[] = [];
  await using near = await startOrigin(({ url, method }, response) => {
    if (url === "/") sampled.push(method);
    else response.end();
  });
  await using far = await startOrigin((_, response) => void setTimeout(() => response.end(), 10));
  await using edge = await startHere(edgeConfig(state.path));
  const prefer = { regions: ["east"], optionalIn: ["west"] };
  const orders = service([target("west", near.port), target("east", far.port)], { rules: patient, prefer });
  await edge.apply(signed(table(1, { services: { orders } })));
  for (const method of [...Array(22).fill("POST"), "GET", "GET"])
    assert.equal((await fetch(edge.http, { method })).headers.get("x-holdfast-region"), "east");
  assert.deepEqual(sampled, ["GET"]);
  assert.match(await edge.metrics(), /^holdfast_edge_hedge\S* 1$/m);
});
