/** Route handlers of Next.js and similar frameworks: redirects that throw, route parameters, and an asynchronous scope. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HTTPException } from "hono/http-exception";
import { idempotentWeb, memoryIdempotency, type SqlSession } from "../../src/sdk/sdk.ts";

const request = () =>
  new Request("http://shop.test/orders", {
    method: "POST",
    headers: { "idempotency-key": "one" },
    body: "tea",
  });
const nextError = (digest: string) => Object.assign(new Error(digest), { digest });
const location = "/orders/7;view=full";

function throwing(thrown: () => unknown) {
  const runs: unknown[] = [];
  const handler = idempotentWeb(
    memoryIdempotency<SqlSession>(() => null),
    {
      scopeOf: () => "",
      work: (session) => {
        runs.push(session);
        throw thrown();
      },
    },
  );
  return { handler, runs };
}

test("a thrown redirect is stored as the response, and a retry receives it without running the handler again", async () => {
  const response = () => new Response(null, { status: 303, headers: { location } });
  for (const [status, thrown] of [
    [307, () => nextError(`NEXT_REDIRECT;replace;${location};307;`)],
    [308, () => nextError(`NEXT_REDIRECT;push;${location};308;`)],
    [303, response],
    [303, () => ({ status: 303, location })],
    [303, () => new HTTPException(303, { res: response() })],
  ] as const) {
    const { handler, runs } = throwing(thrown);
    for (const replayed of [null, "true"]) {
      const { status: got, headers } = await handler(request());
      assert.deepEqual(
        [got, headers.get("location"), headers.get("idempotency-replayed")],
        [status, location, replayed],
      );
    }
    assert.equal(runs.length, 1);
  }
});

test("any other throw reaches the framework, and frees the key", async () => {
  for (const thrown of [
    nextError("NEXT_HTTP_ERROR_FALLBACK;404"),
    new Response(null, { status: 400 }),
    new HTTPException(401),
    Object.assign(new Error("a payment provider redirected"), { status: 302, location }),
  ]) {
    const { handler, runs } = throwing(() => thrown);
    for (const _ of [1, 2]) await assert.rejects(handler(request()), (error) => error === thrown);
    assert.equal(runs.length, 2);
  }
});

test("route parameters are passed to `work` and to an asynchronous `scopeOf`", async () => {
  type Context = { params: Promise<{ shop: string }> };
  const handler = idempotentWeb(
    memoryIdempotency<SqlSession>(() => null),
    {
      scopeOf: async (_, { params }: Context) => (await params).shop,
      work: async (_, { context }) => new Response((await context.params).shop),
    },
  );
  for (const shop of ["north", "south"])
    assert.equal(await (await handler(request(), { params: Promise.resolve({ shop }) })).text(), shop);
});
