/** No read through a real HAProxy fails while a region is partly drained, fully drained and undrained. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { HaproxyRouter } from "../../../../src/adapters/haproxy/haproxy-router.ts";
import type { HaproxyLayout } from "../../../../src/adapters/haproxy/layout.ts";
import { prepareFiles } from "../../../../src/adapters/haproxy/prepare.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import type { Drain } from "../../../../src/core/model/traffic/drain.ts";
import { accept } from "../../../../src/core/traffic/accept.ts";
import { orderTargets } from "../../../../src/core/traffic/choose.ts";
import { sha256, verifyTable } from "../../../../src/edge/table/signature.ts";
import { skip, startHaproxy } from "../../../adapters/haproxy/place.ts";
import { compile, facts, topology } from "../../../core/traffic/tables.ts";
import { folder, until } from "../../../edge/parts/edges.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { keys, signed } from "../../../edge/parts/tables.ts";

const soon = () => AbortSignal.timeout(10_000);

test("reads continue while their region is partly drained, fully drained and undrained", {
  skip,
}, async () => {
  const regions = ["west", "central"];
  const origins = await Promise.all(
    regions.map((region) =>
      startOrigin(async (_, response) => {
        // Some requests are always in flight.
        await pause(20);
        response.end(region);
      }),
    ),
  );
  using home = folder();
  const endpoints = regions.map((region, at) => ({
    region,
    url: `http://127.0.0.1:${origins[at]?.port}`,
    healthPath: "/",
    weight: 1,
  }));
  const plain = { ...topology, services: topology.services.map((service) => ({ ...service, endpoints })) };
  const layout: HaproxyLayout = {
    name: "haproxy-west",
    region: "west",
    bind: { host: "127.0.0.1", port: await freePort() },
    folder: home.path,
    services: [{ name: "orders", targets: endpoints, tryTimeoutMs: 5000 }],
  };
  await prepareFiles(layout);
  const router = new HaproxyRouter(layout, {
    verify: (table) => verifyTable(table, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (table, { targets, allow }) =>
      orderTargets({ table, targets, allow, ownRegion: "west", isEjected: () => false }),
  });
  let table = compile({ topology: plain });
  const drained = async (drains: readonly Drain[]) => {
    table = compile({ topology: plain, previous: table, facts: { ...facts, drains } });
    assert.equal((await router.apply(signed(table), soon())).kind, "applied");
  };
  const whole = { region: "west", service: null, percent: 100, number: 1 };
  let answered: string[] = [];
  const failed: string[] = [];
  let isOver = false;
  const read = async () => {
    while (!isOver) {
      // A response counts for the sample during which its request was sent.
      const sample = answered;
      await fetch(`http://127.0.0.1:${layout.bind.port}/`)
        .then(async (response) => (response.ok ? sample : failed).push(await response.text()))
        .catch((error: Error) => failed.push(error.message));
    }
  };
  const sharesOf = async () => {
    // Requests in flight may still get responses from the region that they were sent to.
    await pause(200);
    answered = [];
    await until(() => answered.length >= 200, "200 reads are answered", 30_000);
    return answered.filter((region) => region === "west").length / answered.length;
  };

  const haproxy = await startHaproxy(layout);
  try {
    assert.equal((await router.apply(signed(table), soon())).kind, "applied");
    const readers = Array.from({ length: 8 }, read);
    assert.equal(await sharesOf(), 1);
    await drained([{ ...whole, percent: 75 }]);
    const share = await sharesOf();
    assert.ok(0.2 < share && share < 0.3, `west has ${share} of the requests`);
    await drained([whole]);
    assert.equal(await sharesOf(), 0);
    await drained([]);
    assert.equal(await sharesOf(), 1);
    isOver = true;
    await Promise.all(readers);
    assert.deepEqual(failed, []);
  } finally {
    isOver = true;
    await haproxy[Symbol.asyncDispose]();
    for (const origin of origins) await origin[Symbol.asyncDispose]();
  }
});
