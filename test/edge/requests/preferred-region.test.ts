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
  assert.equal(await regionOf(), "east");

  await apply({ targets: [west, { ...east, keeps: 1e-9 }] });
  assert.equal(await regionOf(), "west");
});
