/** In-memory idempotency keys, and unusual values that services pass to the SDK. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { Hono } from "hono";
import pg from "pg";
import {
  type Answer,
  type Call,
  createIdempotency,
  idempotentHono,
  memoryIdempotency,
} from "../../src/sdk/sdk.ts";

const call: Call = { method: "POST", path: "/things", key: "one", body: "tea", scope: "ann" };

/** As a service without TypeScript would call it. */
const untyped = (value: unknown) => value as never;

function ask(given: Partial<Call>, answer: unknown = { status: 201 }) {
  const idempotency = memoryIdempotency<pg.PoolClient>(() => null);
  return idempotency.perform({ ...call, ...given }, () => answer as Answer);
}

test("a key runs once, and is free again after a failure", async () => {
  const idempotency = memoryIdempotency<pg.PoolClient>(() => null);
  let done = 0;
  const work = async () => ({ status: 201, body: { done: ++done } });
  await assert.rejects(
    idempotency.perform(call, () => Promise.reject(new Error("out of luck"))),
    /out of luck/,
  );
  const replies = await Promise.all([1, 2, 3].map(() => idempotency.perform(call, work)));
  assert.deepEqual(new Set(replies.map(({ body }) => String(body))), new Set(['{"done":1}']));
  assert.equal((await idempotency.perform({ ...call, body: "coffee" }, work)).status, 422);
  assert.equal((await idempotency.perform({ ...call, scope: "bob" }, work)).status, 201);
  assert.equal(await idempotency.sweep(), 2);
});

test("a response that invites a retry is not stored", async () => {
  const idempotency = memoryIdempotency<pg.PoolClient>(() => null);
  const received: number[] = [];
  for (const status of [429, 408, 425, 503, 402, 201])
    received.push((await idempotency.perform(call, () => ({ status }))).status);
  assert.deepEqual(received, [429, 408, 425, 503, 402, 402]);
});

test("JSON with reordered keys is the same request, and a changed digit is a different one", async () => {
  const json = "application/json";
  const idempotency = memoryIdempotency<pg.PoolClient>(() => null);
  const ask = async (body: unknown, contentType: string | null, key: string) =>
    (await idempotency.perform({ ...call, key, body, contentType }, () => ({ status: 201 }))).status;
  const tea = '{"item":"tea","to":{"street":"a","town":"b"},"at":[2,1]}';
  const same = '{ "at": [2, 1], "to": {"town": "b", "street": "a"}, "item": "tea" }';
  const other = tea.replace("[2,1]", "[1,2]");
  assert.deepEqual(
    [await ask(tea, json, "a"), await ask(same, json, "a"), await ask(other, json, "a")],
    [201, 201, 422],
  );
  assert.deepEqual(
    [
      await ask(JSON.parse(tea), null, "b"),
      await ask(JSON.parse(same), null, "b"),
      await ask(JSON.parse(other), null, "b"),
    ],
    [201, 201, 422],
  );
  const [long, longer] = ['{"id":12345678901234567890}', '{"id":12345678901234567891}'];
  assert.deepEqual([await ask(long, json, "c"), await ask(longer, json, "c")], [201, 422]);
  // In a body that is not JSON, the order matters.
  assert.deepEqual([await ask(tea, "text/plain", "d"), await ask(same, "text/plain", "d")], [201, 422]);
});

test("a numeric account is a valid scope, and a missing one is an error", async () => {
  assert.equal((await ask({ scope: untyped(42) })).status, 201);
  for (const scope of [undefined, null, {}])
    await assert.rejects(ask({ scope: untyped(scope) }), /scopeOf returned .*the key's owner/);
});

test("headers may be numbers or missing, as frameworks allow", async () => {
  const { headers } = await ask(
    {},
    { status: 200, headers: { "x-total": 7, etag: undefined, link: ["a", "b"] } },
  );
  assert.deepEqual(headers, [
    ["x-total", "7"],
    ["link", "a"],
    ["link", "b"],
  ]);
});

test("a response that cannot be stored is refused with a remedy, not sent partially", async () => {
  await assert.rejects(ask({}, null), /returned no response: return/);
  for (const body of [new Map([["a", 1]]), { photo: new Blob(["a"]) }, Readable.from(["a"])])
    await assert.rejects(ask({}, { status: 200, body }), /JSON cannot represent/);
});

test("an Error in a response body is serialized without its message", async () => {
  const { status, body } = await ask(
    {},
    { status: 409, body: { error: new Error("a secret"), left: new Number(0) } },
  );
  assert.deepEqual([status, body.toString()], [409, '{"error":{},"left":0}']);
});

test("a request body with opaque content is refused, and an empty one is accepted", async () => {
  for (const body of [new FormData(), { photo: new Blob(["a"]) }, Readable.from(["a"])])
    await assert.rejects(ask({ body }), /contentOf/);
  for (const body of [undefined, null, {}, [], new Date(), { at: new Date(), none: null }, Buffer.alloc(0)])
    assert.equal((await ask({ body })).status, 201);
});

test("a form that the framework has already parsed is still recognized as the same request", async () => {
  const idempotency = memoryIdempotency<pg.PoolClient>(() => null);
  const app = new Hono();
  app.use(async (c, next) => {
    await c.req.formData();
    await next();
  });
  app.post("/", idempotentHono(idempotency, { scopeOf: () => "", work: async () => ({ status: 201 }) }));
  const send = async (name: string) => {
    const body = new FormData();
    body.set("name", name);
    return (await app.request("/", { method: "POST", body, headers: { "idempotency-key": "a" } })).status;
  };
  assert.deepEqual([await send("tea"), await send("tea"), await send("coffee")], [201, 201, 422]);
});

test("an invalid connect option throws an error, and is not treated as an outage", async () => {
  const pool = new pg.Pool();
  const idempotency = createIdempotency({ connect: pool.connect as () => Promise<pg.PoolClient> });
  await assert.rejects(
    idempotency.perform(call, () => ({ status: 201 })),
    /function such as \(\) => pool\.connect\(\)/,
  );
});
