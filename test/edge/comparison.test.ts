/** An edge sends a sample of a failing region's requests to the next region, to compare the two, and reports the outcomes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EdgeRouter } from "../../src/adapters/adapters.ts";
import type { ServiceRoute } from "../../src/core/model/routing.ts";
import { rulesOf } from "../../src/core/model/traffic/traffic-failover.ts";
import { edgeConfig, folder, startHere, type TestEdge, until } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { adminToken, patient, service, signed, table, target } from "./parts/tables.ts";

/** No request is slow, however loaded the machine is. */
const failover = { ...rulesOf({}), slowAboveMs: 600_000 };

function routerOf({ admin }: TestEdge): EdgeRouter {
  return new EdgeRouter({
    admin: { host: "127.0.0.1", port: Number(new URL(admin).port) },
    token: adminToken,
  });
}

/** Sends 40 requests to each of two routes, of which west fails one. Returns those that central got, and the edge's report. */
async function play(traffic: NonNullable<ServiceRoute["traffic"]>) {
  using state = folder();
  const inCentral: string[] = [];
  await using west = await startOrigin(({ url }, response) =>
    response.writeHead(url === "/bad" ? 500 : 200).end(),
  );
  await using central = await startOrigin(({ url = "" }, response) =>
    response.end(String(inCentral.push(url))),
  );
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("central", central.port)], {
    rules: patient,
    traffic,
  });
  await edge.apply(signed(table(1, { services: { orders } })));
  for (let n = 0; n < 80; n++)
    await (await fetch(`${edge.http}${n % 2 ? "/bad" : "/good"}`, { method: "POST" })).text();
  const router = routerOf(edge);
  const [report] = (await router.traffic(AbortSignal.timeout(20_000))) ?? [];
  await router.close();
  return { inCentral, report };
}

test("only requests of the failing route are sampled to the next region, once each, and the report has both regions' outcomes", async () => {
  const { inCentral, report } = await play({ failover });
  assert.deepEqual([...new Set(inCentral)], ["/bad"]);
  const compared = report?.samples.filter(({ isRandomized }) => isRandomized) ?? [];
  assert.deepEqual([...new Set(compared.map(({ region, outcome }) => `${region} ${outcome}`))].sort(), [
    "central ok",
    "west failed",
  ]);
  assert.equal(compared.filter(({ region }) => region === "central").length, inCentral.length);
});

test("a region is reported as slow if its clients time out before it responds", async () => {
  using state = folder();
  await using west = await startOrigin(({ url }, response) => url === "/hang" || response.end());
  await using edge = await startHere(edgeConfig(state.path));
  const traffic = { failover: { ...failover, slowAboveMs: 1 } };
  await edge.apply(
    signed(
      table(1, { services: { orders: service([target("west", west.port)], { rules: patient, traffic }) } }),
    ),
  );
  const router = routerOf(edge);
  const report = async () => (await router.traffic(AbortSignal.timeout(20_000)))?.[0];
  for (let n = 0; n < 30; n++) await (await fetch(edge.http)).text();
  await until(
    async () => {
      const signal = AbortSignal.timeout(800);
      await Promise.allSettled(Array.from({ length: 40 }, () => fetch(`${edge.http}/hang`, { signal })));
      return (await report())?.slowed.includes("west") === true;
    },
    "west is slowed",
    60_000,
  );
  await router.close();
});

test("no request is sampled to another region if traffic failover is disabled, or sovereignty allows only one region", async () => {
  assert.deepEqual((await play({ failover: { ...failover, enabled: false } })).inCentral, []);
  const limits = [{ when: { kind: "path", prefix: "/bad" }, regions: ["west"] }] as const;
  assert.deepEqual((await play({ failover, sovereignty: { limits, others: "allow" } })).inCentral, []);
});
