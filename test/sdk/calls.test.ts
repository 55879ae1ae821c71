/** The context of calls between services. `test/edge/requests/own-writes.test.ts` passes it through real edges. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import fastify from "fastify";
import { Hono } from "hono";
import {
  fastifyContext,
  honoContext,
  nodeContext,
  positionHeaders,
  recordPositions,
  runInContext,
  tracedFetch,
  traceHeaders,
} from "../../src/sdk/sdk.ts";

const positions = "x-holdfast-positions";
const headers = { "x-holdfast-chain": "/web", "x-holdfast-deadline-ms": "2000", [positions]: "db=none" };

test("a call gets the remaining time and all positions, but only new positions return to the caller", () =>
  runInContext(headers, async () => {
    await sleep(20);
    assert.deepEqual(positionHeaders(), {});
    recordPositions({ [positions]: "db=1.a.x" });
    const { "x-holdfast-deadline-ms": leftMs, ...others } = traceHeaders();
    assert.ok(Number(leftMs) < 1990);
    assert.deepEqual(others, { "x-holdfast-chain": "/web", [positions]: "db=none,db=1.a.x" });
    assert.deepEqual(positionHeaders(), { [positions]: "db=1.a.x" });
  }));

test("the positions of a thousand calls fit in a header", () =>
  runInContext(headers, () => {
    for (let lsn = 0; lsn < 1000; lsn++) recordPositions({ [positions]: `db=1.${lsn}.x` });
    assert.match(positionHeaders()[positions] ?? "", /^db=unknown(,[^,]+){0,7}$/);
  }));

test("the middleware of Fastify and Hono returns the positions", async () => {
  const handle = async () => {
    recordPositions({ [positions]: "db=1.a.x" });
    return "done";
  };
  const fromFastify = await fastify().register(fastifyContext).get("/", handle).inject({ url: "/", headers });
  const hono = new Hono().use(honoContext).get("/", async () => new Response(await handle()));
  const fromHono = await hono.request("/", { headers });
  assert.deepEqual(
    [fromFastify.headers[positions], fromHono.headers.get(positions)],
    ["db=1.a.x", "db=1.a.x"],
  );
});

test("copied headers, a redirect or a lost response never leave a call with outdated positions", async (context) => {
  for (const outcome of ["redirect", "lost"]) {
    const sent: Headers[] = [];
    context.mock.reset();
    context.mock.method(globalThis, "fetch", async (_url: string, init: RequestInit) => {
      sent.push(init.headers as Headers);
      if (init.method === "POST" && outcome === "lost") throw new Error("reset");
      return { headers: new Headers(), redirected: init.method === "POST" };
    });
    await runInContext(headers, async () => {
      await tracedFetch("http://127.0.0.1/", { method: "POST", headers }).catch(() => undefined);
      await tracedFetch("http://127.0.0.1/", { headers });
      assert.deepEqual(positionHeaders(), { [positions]: "db=unknown" });
    });
    assert.deepEqual(
      sent.map((one) => one.get(positions)),
      [null, "db=none,db=unknown"],
    );
    assert.ok(Number(sent[1]?.get("x-holdfast-deadline-ms")) < 2000);
  }
});

test("work after the response has neither the request's deadline nor its positions", () =>
  nodeContext({ headers }, { writableEnded: true }, () =>
    assert.deepEqual(traceHeaders(), { "x-holdfast-chain": "/web" }),
  ));
