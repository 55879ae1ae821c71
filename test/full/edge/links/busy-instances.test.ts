/** Real edges with several workers tell each other about slow requests, and still route away from a frozen instance. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { ServiceTraffic } from "../../../../src/core/model/traffic/traffic-failover.ts";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { adminToken, rules, service, signed, table, target } from "../../../edge/parts/tables.ts";

for (const processes of [
  [2, 1],
  [1, 2],
])
  test(`a GET is retried elsewhere if its instance is frozen, but waits if the instance is busy with another edge's slow request (${processes} processes)`, async () => {
    await using stack = new AsyncDisposableStack();
    let worker: PromiseWithResolvers<void> | undefined;
    const west = stack.use(
      await startOrigin(async ({ url }, response) => {
        if (url === "/export") worker = Promise.withResolvers();
        await worker?.promise;
        response.end("west");
      }),
    );
    const central = stack.use(await startOrigin((_, response) => response.end("central")));
    const regions = ["west", "central"];
    const edges = await Promise.all(
      regions.map(async (region, index) => {
        const config = edgeConfig(stack.use(folder()).path, { region, processes: processes[index]! });
        return stack.use(await startProcess(config));
      }),
    );
    const sites = edges.map(({ admin }, index) => ({
      region: regions[index]!,
      edges: [{ host: "127.0.0.1", port: Number(new URL(admin).port) }],
      agents: [],
      stores: [],
    }));
    const orders = service([target("west", west.port), target("central", central.port)], {
      rules: { ...rules, tryTimeoutMs: 2000 },
      prefer: { regions: ["west"] },
    });
    const get = async (index: number, path = "/") => (await fetch(edges[index]!.http + path)).text();
    for (const [index, edge] of edges.entries()) {
      await edge.apply(signed(table(1, { services: { orders }, sites })));
      await until(async () => /links_up 1/.test(await edge.metrics()), "the link is up");
      for (let count = 0; count < 10; count++) await get(index);
    }

    worker = Promise.withResolvers();
    assert.equal(await get(1), "central");
    worker.resolve();

    const exported = get(0, "/export");
    const traffic = async () => {
      const headers = { authorization: `Bearer ${adminToken}` };
      const response = await fetch(`${edges[1]!.admin}/v1/traffic`, { headers });
      return ((await response.json()) as { services: ServiceTraffic[] }).services[0];
    };
    await until(async () => (await traffic())?.busy?.[0] === "west", "the other edge knows");
    const page = get(1);
    await sleep(2 * orders.rules.tryTimeoutMs);
    worker.resolve();
    assert.deepEqual(await Promise.all([exported, page]), ["west", "west"]);
  });
