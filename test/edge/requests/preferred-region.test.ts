/** How an edge applies the preferred region of a route. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceRoute } from "../../../src/core/model/routing.ts";
import { Serving } from "../../../src/edge/processes/serving.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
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

test("a pending GET is retried locally when the preferred region's edge stops responding and the primary is in another region", async () => {
  using state = folder();
  let hasArrived = false;
  await using west = await startOrigin((_, response) => response.end("west"));
  await using central = await startOrigin(({ url }, response) => {
    if (url === "/healthz") response.end();
    else hasArrived = true;
  });
  await using stack = new AsyncDisposableStack();
  const serving = new Serving({
    config: edgeConfig(state.path),
    metrics: new Metrics(),
    logSink: null,
    sqlTls: null,
  });
  stack.defer(() => serving.close());
  const targets = [target("west", west.port), target("central", central.port)];
  const orders = service(targets, { rules: patient, dataStores: ["db"], prefer: { regions: ["central"] } });
  const writer = { member: "pg", region: "west", gate: { host: "127.0.0.1", port: west.port } };
  serving.applyTable(
    table(1, { services: { orders }, stores: { db: { epoch: 1, writer, changing: false } } }),
  );
  const page = fetch(`http://127.0.0.1:${(await serving.listen()).http?.port}`);
  await until(() => hasArrived, "it has arrived");
  serving.updatePaths({ silent: ["central"], cut: [], detours: {} }, "");
  assert.equal(await (await page).text(), "west");
});
