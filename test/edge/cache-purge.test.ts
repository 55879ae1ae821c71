/** An operator can empty the cache of a running edge, and turn it off. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { edgeConfig, folder, startProcess, until } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { patient, service, signed, table, target } from "./parts/tables.ts";

for (const processes of [1, 2])
  test(`an edge with ${processes} processes purges one service or all, and turns its cache off without a restart`, async () => {
    using state = folder();
    let version = "1";
    await using origin = await startOrigin((_, response) =>
      response.setHeader("cache-control", "public, max-age=600, immutable").end(version),
    );
    const config = edgeConfig(state.path, { processes, cache: undefined });
    await using edge = await startProcess(config);
    const orders = service([target("west", origin.port)], { rules: patient });
    await edge.apply(signed(table(1, { services: { orders } })));
    const get = async () => (await fetch(`${edge.http}/app.js`)).text();
    // Each process has its own cache, and a new connection may reach either.
    const versions = async () => [...new Set(await Promise.all(Array.from({ length: 8 }, get)))].sort();
    const purge = async (name: string | null) =>
      (await edge.post("/v1/cache/purge", { service: name })).status;

    assert.deepEqual(await versions(), ["1"]);
    version = "2";
    assert.equal(await purge("order"), 200);
    assert.ok((await versions()).includes("1"));
    assert.equal(await purge("orders"), 200);
    assert.deepEqual(await versions(), ["2"]);
    version = "3";
    assert.equal(await purge(null), 200);
    assert.deepEqual(await versions(), ["3"]);

    version = "4";
    writeFileSync(join(config.stateDir, "edge.json"), JSON.stringify({ ...config, cache: false }));
    await until(async () => String(await versions()) === "4", "the cache is off");
    version = "5";
    assert.deepEqual(await versions(), ["5"]);
  });
