/** Ten instances of a region are restarted one by one, then scaled to two and back, under load: through an edge, and through HAProxy. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { HaproxyRouter } from "../../../../src/adapters/haproxy/haproxy-router.ts";
import type { HaproxyLayout } from "../../../../src/adapters/haproxy/layout.ts";
import { prepareFiles } from "../../../../src/adapters/haproxy/prepare.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { accept } from "../../../../src/core/traffic/accept.ts";
import { orderTargets } from "../../../../src/core/traffic/choose.ts";
import { targetOf } from "../../../../src/core/traffic/endpoints/instances.ts";
import { sha256, verifyTable } from "../../../../src/edge/table/signature.ts";
import { skip, startHaproxy } from "../../../adapters/haproxy/place.ts";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import {
  endpointOf,
  listedSource,
  srvName,
  srvRecords,
  srvSource,
  startDns,
  startInstances,
  startLoad,
  type TestInstance,
} from "../../../edge/parts/instances.ts";
import { keys, patient, service, signed, table } from "../../../edge/parts/tables.ts";

async function startRegions() {
  const stack = new AsyncDisposableStack();
  const dns = stack.use(await startDns());
  const west = stack.use(await startInstances(10));
  const central = stack.use(await startInstances(2));
  dns.records.set(srvName, srvRecords(west));
  const endpoints = [
    endpointOf("west", [srvSource(dns)]),
    endpointOf(
      "central",
      central.map((one) => listedSource(one)),
    ),
  ];
  const routes = signed(
    table(1, { services: { orders: service(endpoints.map(targetOf), { rules: patient }) } }),
  );
  return { dns, west, endpoints, routes, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

async function restartAndScale(
  t: TestContext,
  base: string,
  { dns, west }: Awaited<ReturnType<typeof startRegions>>,
) {
  const total = () => west.reduce((sum, { served }) => sum + served, 0);
  const untilServing = (some: readonly TestInstance[]) => {
    const before = some.map(({ served }) => served);
    const areServing = () => some.every(({ served }, at) => served > (before[at] as number));
    // An instance that is killed with four requests in flight is ejected for 30 s (OUTLIER-3).
    return until(areServing, "they get requests", 60_000);
  };
  // By chance, one of ten instances misses 200 requests once in a billion times.
  const untilDrained = async (some: readonly TestInstance[]) => {
    let [own, since] = [-1, 0];
    await until(() => {
      const now = some.reduce((sum, { served }) => sum + served, 0);
      if (now !== own) [own, since] = [now, total()];
      return since + 200 < total();
    }, "they get no more requests");
  };
  await until(async () => (await fetch(base)).headers.get("x-holdfast-region") === "west", "west serves");
  const load = startLoad(base, ["GET", "POST"], 12);
  try {
    await untilServing(west);
    for (const instance of west) {
      instance.isReady = false;
      await untilDrained([instance]);
      await instance[Symbol.asyncDispose]();
      instance.isReady = true;
      await untilServing([await instance.start()]);
    }
    const leaving = west.slice(2);
    const slow = Array.from({ length: 20 }, () => fetch(`${base}/slow`, { method: "POST" }));
    await until(
      () => west.flatMap((one) => one.slow).length === slow.length,
      "the slow requests have arrived",
    );
    dns.records.set(srvName, srvRecords(west.slice(0, 2)));
    await untilDrained(leaving);
    for (const respond of west.flatMap((one) => one.slow)) respond();
    assert.deepEqual(new Set((await Promise.all(slow)).map(({ status }) => status)), new Set([200]));
    for (const instance of leaving) await instance[Symbol.asyncDispose]();
    for (const instance of leaving) await instance.start();
    dns.records.set(srvName, srvRecords(west));
    await untilServing(west);
  } finally {
    await load[Symbol.asyncDispose]();
  }
  assert.deepEqual([load.failures, [...load.regions]], [[], ["west"]]);

  // Without notice, only requests that may be retried are safe.
  const reads = startLoad(base, ["GET"], 12);
  try {
    for (const instance of west) {
      await instance[Symbol.asyncDispose]();
      await untilDrained([instance]);
      await untilServing([await instance.start()]);
    }
  } finally {
    await reads[Symbol.asyncDispose]();
  }
  assert.deepEqual(reads.failures, []);
  t.diagnostic(`${load.sent} requests with draining, ${reads.sent} reads without`);
}

test("no request through an edge fails while ten instances restart and scale", async (t) => {
  await using regions = await startRegions();
  using state = folder();
  await using edge = await startProcess(edgeConfig(state.path));
  await edge.apply(regions.routes);
  await restartAndScale(t, edge.http, regions);
});

test("no request through HAProxy fails while ten instances restart and scale, and a restarted HAProxy still routes to them", {
  skip,
}, async (t) => {
  await using regions = await startRegions();
  using state = folder();
  const layout: HaproxyLayout = {
    name: "haproxy-west",
    region: "west",
    bind: { host: "127.0.0.1", port: await freePort() },
    folder: state.path,
    services: [{ name: "orders", targets: regions.endpoints, tryTimeoutMs: 10_000 }],
  };
  const base = `http://127.0.0.1:${layout.bind.port}`;
  await prepareFiles(layout);
  const router = new HaproxyRouter(layout, {
    verify: (one) => verifyTable(one, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (of, { targets, allow }) =>
      orderTargets({ table: of, targets, allow, ownRegion: "west", isEjected: () => false }),
  });
  try {
    await using _haproxy = await startHaproxy(layout);
    assert.deepEqual(await router.apply(regions.routes, AbortSignal.timeout(10_000)), {
      kind: "applied",
      generation: 1,
    });
    await restartAndScale(t, base, regions);
    assert.deepEqual((await router.inspect(AbortSignal.timeout(10_000))).drift, []);
  } finally {
    await router.close();
  }
  await using _restarted = await startHaproxy(layout);
  const regionNow = async () => (await fetch(base)).headers.get("x-holdfast-region");
  assert.equal(await regionNow(), "west");
  await regions.west[Symbol.asyncDispose]();
  await until(async () => (await regionNow()) === "central", "the next region serves");
});
