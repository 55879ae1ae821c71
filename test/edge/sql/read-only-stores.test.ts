/** What HTTP clients get from an edge whose agent permits read-only service. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

test("READONLY-4: reads are local and marked, and writes are refused, until the edge reaches a primary", async () => {
  using state = folder();
  await using origin = await startOrigin((_, response) => response.end("ok"));
  // Any server that responds to a probe can stand in for PostgreSQL here.
  const server = { host: "127.0.0.1", port: origin.port };
  const member = "pg-west";
  const gates = [{ member, dataStore: "db", listen: { ...server, port: 0 }, target: server }];
  await using edge = await startHere(edgeConfig(state.path, { gates }));
  const targets = ["central", "west"].map((region) => target(region, origin.port));
  const orders = service(targets, { dataStores: ["db"], rules: patient, prefer: { regions: ["central"] } });
  const publish = (epoch: number, gate = server) => {
    const db = { epoch, writer: { member, region: "central", gate }, changing: false };
    return edge.apply(signed(table(epoch, { epoch, services: { orders }, stores: { db } })));
  };
  const offer = () => {
    const fallback = { freshAt: monotonicNow() - 60_000 };
    return edge.post("/v1/gate/readers", {
      member,
      epoch: 2,
      until: monotonicNow() + 60_000,
      leave: false,
      fallback,
    });
  };

  // The table still names the former primary, whose gate now admits readers.
  await publish(1, edge.gates[member]);
  await until(
    async () => (await offer()) && (await fetch(edge.http)).headers.has("x-holdfast-stale"),
    "a stale read",
  );
  const { headers } = await fetch(edge.http);
  assert.equal(headers.get("x-holdfast-region"), "west");
  assert.ok(60 <= Number(headers.get("x-holdfast-stale")));
  const write = await fetch(edge.http, { method: "POST" });
  assert.deepEqual([write.status, write.headers.get("x-holdfast-held-ms")], [503, "0"]);
  assert.match(await write.text(), /HOLDFAST_READ_ONLY/);
  const check = await fetch(`${edge.http}/.holdfast/servez`);
  assert.deepEqual([check.status, await check.text()], [200, "read-only\n"]);

  await publish(2);
  await offer();
  assert.equal((await fetch(edge.http, { method: "POST" })).status, 200);
  assert.equal((await fetch(edge.http)).headers.has("x-holdfast-stale"), false);
});
