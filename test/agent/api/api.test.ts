/** The agent API over real sockets: authentication, request validation and responses. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { createApi } from "../../../src/agent/api/api.ts";
import type { ApiHandlers } from "../../../src/agent/api/handlers.ts";
import { openApi, routes } from "../../../src/agent/api/routes.ts";
import { authRoutes } from "../../../src/features/auth/routes.ts";
import { eventually } from "../../eventually.ts";
import { fakeHandlers, statusView } from "./fake-handlers.ts";

const token = "secret-token";

async function scene(t: TestContext, more: Partial<ApiHandlers> = {}) {
  const handlers = fakeHandlers(more);
  const said: string[] = [];
  const api = createApi({ clock: systemClock, handlers, token, logger: (text) => said.push(text) });
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => api.close());
  const call = async (
    method: string,
    path: string,
    given: { body?: unknown; headers?: object; bare?: true } = {},
  ) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      headers: { ...(given.bare ? {} : { authorization: `Bearer ${token}` }), ...given.headers },
      ...(given.body === undefined
        ? {}
        : { body: typeof given.body === "string" ? given.body : JSON.stringify(given.body) }),
    });
    const text = await response.text();
    const isJson = response.headers.get("content-type")?.includes("json") ?? false;
    return {
      status: response.status,
      headers: response.headers,
      text,
      json: isJson ? JSON.parse(text) : null,
    };
  };
  return { api, handlers, port, call, said };
}

const switchover = { kind: "switchover", dataStore: "orders-db", toRegion: "eu-central", by: "lead" };

test("/readyz returns 200 to a HEAD request and to a request without a Host header", async (t) => {
  const { port } = await scene(t);
  for (const asked of ["GET /readyz HTTP/1.0", "HEAD /readyz HTTP/1.0", "HEAD /readyz HTTP/1.1\r\nHost: a"]) {
    const socket = connect(port, "127.0.0.1");
    socket.write(`${asked}\r\nConnection: close\r\n\r\n`);
    assert.match(await textOf(socket), /^HTTP\/1\.1 200 /, asked);
  }
});

test("protected routes reject a missing or wrong token, and public routes need none", async (t) => {
  const { call } = await scene(t);
  for (const [name, route] of Object.entries(routes)) {
    // `people.test.ts` covers the routes for users.
    if (name in authRoutes) continue;
    const path = route.path.replace(":id", "i1");
    const method = route.method.toUpperCase();
    for (const headers of [{}, { authorization: "Bearer wrong" }, { authorization: token }]) {
      if (route.needs.length === 0) continue;
      const { status, json } = await call(method, path, { bare: true, headers });
      assert.equal(status, 401, path);
      assert.equal(json.code, "HOLDFAST_REQUEST_UNAUTHENTICATED");
    }
    if (route.needs.length === 0) assert.equal((await call(method, path, { bare: true })).status, 200, path);
  }
});

test("the health, metrics, status and incident routes return their handlers' results", async (t) => {
  const { call } = await scene(t, { ready: () => ({ ready: false, because: "no store was seen yet" }) });
  assert.equal((await call("GET", "/livez", { bare: true })).status, 200);
  const ready = await call("GET", "/readyz", { bare: true });
  assert.deepEqual([ready.status, ready.json.detail], [503, "no store was seen yet"]);
  assert.match((await call("GET", "/metrics", { bare: true })).text, /^holdfast_epoch 7$/m);
  assert.deepEqual((await call("GET", "/v1/status")).json, statusView);
  assert.equal((await call("GET", "/v1/incidents")).json.length, 1);
  assert.deepEqual((await call("GET", "/v1/incidents/i1")).json, { id: "i1" });
  assert.equal((await call("GET", "/v1/incidents/i2")).status, 404);
  assert.equal((await call("GET", "/v1/nothing")).json.code, "HOLDFAST_REQUEST_UNKNOWN");
});

test("a repeated Idempotency-Key creates one request, and is rejected with a different body", async (t) => {
  const { call, handlers } = await scene(t);
  const headers = { "idempotency-key": "lead-1" };
  const first = await call("POST", "/v1/requests", { body: switchover, headers });
  assert.equal(first.status, 202);
  const again = await call("POST", "/v1/requests", { body: switchover, headers });
  assert.equal(again.status, 200);
  assert.equal(again.json.id, first.json.id);
  assert.equal(handlers.records.size, 1);
  const other = await call("POST", "/v1/requests", {
    body: { ...switchover, toRegion: "eu-north" },
    headers,
  });
  assert.equal(other.status, 422);
  assert.deepEqual((await call("GET", first.headers.get("location") ?? "")).json, first.json);
  await call("POST", "/v1/requests", { body: switchover });
  await call("POST", "/v1/requests", { body: switchover });
  assert.equal(handlers.records.size, 3);
});

test("a retried restart request is deduplicated after a failover has changed its epoch", async (t) => {
  const { call, handlers } = await scene(t);
  const headers = { "idempotency-key": "operator-2" };
  const restart = { kind: "restart", dataStore: "orders-db", ifEpoch: 7, by: "operator" };
  const first = await call("POST", "/v1/requests", { body: restart, headers });
  assert.equal(first.status, 202, first.text);
  handlers.records.set(first.json.id, { ...first.json, ifEpoch: 8 });
  assert.equal((await call("POST", "/v1/requests", { body: restart, headers })).status, 200);
  const later = await call("POST", "/v1/requests", { body: { ...restart, ifEpoch: 9 }, headers });
  assert.equal(later.status, 422);
});

test("/v1/recent is compressed for clients that accept gzip", async (t) => {
  const samples = Array.from({ length: 500 }, (_, at) => ({ at, regions: { "eu-west": 12 } }));
  const recent = { since: 1, changes: [], samples } as unknown as ReturnType<ApiHandlers["recent"]>;
  const { call } = await scene(t, { recent: () => recent });
  const packed = await call("GET", "/v1/recent");
  assert.equal(packed.headers.get("content-encoding"), "gzip");
  assert.deepEqual(packed.json, recent);
  const plain = await call("GET", "/v1/recent", { headers: { "accept-encoding": "identity" } });
  assert.equal(plain.headers.get("content-encoding"), null);
  assert.deepEqual(plain.json, recent);
});

test("an invalid request is rejected with the field's name or the reason", async (t) => {
  const { call } = await scene(t);
  const check = async (body: unknown, status: number, detail: RegExp) => {
    const { status: got, headers, json } = await call("POST", "/v1/requests", { body });
    assert.equal(got, status, JSON.stringify(json));
    assert.match(headers.get("content-type") ?? "", /^application\/problem\+json/);
    assert.match(json.detail, detail);
    assert.equal(json.type, `urn:holdfast:problem:${json.code}`);
  };
  await check("{", 422, /not JSON/);
  await check({ ...switchover, kind: "explode" }, 422, /^kind: /);
  await check({ ...switchover, by: undefined }, 422, /^by: /);
  await check({ ...switchover, toRegion: "../etc" }, 422, /^toRegion: lower-case letters/);
  await check({ ...switchover, force: true }, 422, /force/);
  await check({ ...switchover, dataStore: null }, 422, /must name a data store/);
  await check({ kind: "allow-data-loss", dataStore: "orders-db", by: "lead" }, 422, /why: .*ifEpoch: /);
  await check({ ...switchover, ifEpoch: 99 }, 409, /the epoch is 7, not 99/);
  await check({ ...switchover, why: "x".repeat(20_000) }, 413, /at most 16384 bytes/);
});

test("peer messages from a newer agent are accepted, and their unknown fields are dropped", async (t) => {
  const { call, handlers } = await scene(t);
  const question = { from: "eu-north", dataStore: "orders-db", epoch: 3, revision: 9 };
  const later = { later: { since: 7 } };
  assert.equal((await call("POST", "/v1/peer", { body: { ...question, ...later } })).status, 200);
  assert.deepEqual(handlers.questions, [question]);
  const report = {
    state: "resting",
    incarnation: "c#1",
    timeline: 1,
    position: 100,
    epoch: 3,
    floor: 3,
    seal: { basis: 9, position: 100 },
    streaming: false,
  };
  const notice = { member: "pg-north", boot: "b", beat: 4, report, ended: { epoch: 3, basis: -9, ...later } };
  assert.equal((await call("POST", "/v1/peer/seal", { body: { ...notice, ...later } })).status, 204);
  const taken = { ...notice, report: { ...report, state: "unknown" }, ended: { epoch: 3, basis: -9 } };
  assert.deepEqual(handlers.notices, [taken]);
});

test("a handler that throws causes a 500 problem response and one log line", async (t) => {
  const fail = (): never => {
    throw new Error("no view yet");
  };
  const { call, said } = await scene(t, { status: fail });
  const { status, json } = await call("GET", "/v1/status");
  assert.deepEqual([status, json.code], [500, "HOLDFAST_REQUEST_FAILED"]);
  assert.deepEqual(said, ["an API handler failed"]);
});

function listen(port: number): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const headers = { authorization: `Bearer ${token}` };
    get({ host: "127.0.0.1", port, path: "/v1/events", headers, agent: false }, resolve).once(
      "error",
      reject,
    );
  });
}

test("the event stream delivers events, detects disconnects, and does not block shutdown", {
  timeout: 30_000,
}, async (t) => {
  const { port, handlers, api } = await scene(t);
  const one = await listen(port);
  let received = "";
  one.on("data", (chunk) => {
    received += chunk;
  });
  await eventually("the event was received", 3000, () =>
    received.includes(`event: status\ndata: {"epoch":7}\nid: 1\n\n`),
  );
  const two = await listen(port);
  two.resume();
  two.on("error", () => {});
  await eventually("both listen", 3000, () => handlers.listening === 2);
  two.destroy();
  await eventually("the second has left", 3000, () => handlers.listening === 1);
  // A client that keeps a connection open and sends nothing.
  const ended = new Promise((resolve) => one.once("close", resolve));
  await api.close();
  await ended;
  assert.equal(handlers.listening, 0);
});

test("an event stream closes when its token is retired", { timeout: 30_000 }, async (t) => {
  let tokens = [token];
  const handlers = fakeHandlers();
  let timersSet = 0;
  const clock: typeof systemClock = {
    ...systemClock,
    after(ms, act) {
      timersSet += 1;
      return systemClock.after(ms / 1000, act);
    },
  };
  const api = createApi({ clock, handlers, token: () => tokens, logger: () => undefined });
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => api.close());
  const one = await listen(port);
  const ended = new Promise((resolve) => one.resume().once("end", resolve));
  await eventually("it listens", 3000, () => handlers.listening === 1);
  await eventually("the token was checked again", 3000, () => 2 < timersSet);
  assert.equal(handlers.listening, 1);
  tokens = ["next"];
  await ended;
  assert.equal(handlers.listening, 0);
});

test("delegating to another API closes event streams, and reconnecting clients reach the new API", async (t) => {
  const { port, handlers, api } = await scene(t);
  const one = await listen(port);
  const ended = new Promise((resolve) => one.once("close", resolve));
  one.resume();
  await eventually("it listens", 3000, () => handlers.listening === 1);
  const next = fakeHandlers();
  api.delegateTo(createApi({ clock: systemClock, handlers: next, token, logger: () => {} }));
  await ended;
  assert.equal(handlers.listening, 0);
  const again = await listen(port);
  again.on("error", () => {});
  again.resume();
  await eventually("it listens again", 3000, () => next.listening === 1);
  again.destroy();
});

test("listening on an address in use fails with HOLDFAST_ADDRESS_UNUSABLE", async (t) => {
  const { port } = await scene(t);
  const second = createApi({ clock: systemClock, handlers: fakeHandlers(), token, logger: () => {} });
  await assert.rejects(second.listen({ host: "127.0.0.1", port }), {
    code: "HOLDFAST_ADDRESS_UNUSABLE",
    message: `cannot listen on 127.0.0.1:${port}: another process listens there`,
  });
  await second.close();
});

test("the OpenAPI document lists exactly the routes that are served", async (t) => {
  const { call } = await scene(t);
  const described = (await openApi()) as { paths: Record<string, Record<string, { responses: object }>> };
  const source = ["api.ts", "auth-handlers.ts"]
    .map((file) => readFileSync(new URL(`../../../src/agent/api/${file}`, import.meta.url), "utf8"))
    .join();
  const served = [...source.matchAll(/serve\("(\w+)"/g)].map((match) => match[1]).sort();
  assert.deepEqual(served, Object.keys(routes).sort());
  const inDocument = Object.entries(described.paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method} ${path}`),
  );
  assert.deepEqual(
    inDocument.sort(),
    Object.values(routes)
      .map((route) => `${route.method} ${route.path.replace(":id", "{id}")}`)
      .sort(),
  );
  const over = await call("GET", "/v1/openapi.json", { bare: true });
  assert.deepEqual(over.json, JSON.parse(JSON.stringify(described)));
  assert.match(over.text, /"ifEpoch":\{[^}]*"minimum":0/);
});

interface Schema {
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly minItems?: number;
  readonly minimum?: number;
  readonly pattern?: string;
}

/** The minimal value that a schema allows, as a client generated from it would send. */
function leastOf(schema: Schema): unknown {
  if (schema.const !== undefined) return schema.const;
  if (schema.enum) return schema.enum[0];
  if (schema.type === "object") {
    const required = [...(schema.required ?? []), ...(schema.anyOf?.at(-1)?.required ?? [])];
    return Object.fromEntries(required.map((name) => [name, leastOf(schema.properties?.[name] as Schema)]));
  }
  const [first] = schema.oneOf ?? schema.anyOf ?? [];
  if (first) return leastOf(first);
  if (schema.type === "array")
    return Array.from({ length: schema.minItems ?? 0 }, () => leastOf(schema.items ?? {}));
  if ([schema.type].flat()[0] === "string") return schema.pattern?.includes("A-F") ? "AB" : "abc";
  return schema.type === "boolean" ? false : Math.max(1, schema.minimum ?? 1);
}

test("requests built from the OpenAPI document are accepted, and get only documented responses", async (t) => {
  const { call } = await scene(t);
  const { paths } = (await openApi()) as {
    paths: Record<
      string,
      Record<
        string,
        {
          parameters: readonly { in: string; name: string }[];
          requestBody?: { content: Record<string, { schema: Schema }> };
          responses: Record<string, object>;
        }
      >
    >;
  };
  const parameters: string[] = [];
  let understood = 0;
  for (const [path, methods] of Object.entries(paths))
    for (const [method, operation] of Object.entries(methods)) {
      parameters.push(...operation.parameters.filter((one) => one.in !== "path").map(({ name }) => name));
      const schema = operation.requestBody?.content["application/json"]?.schema;
      if (schema === undefined) continue;
      const place = path.replace("{id}", "orders");
      const refused = await call(method.toUpperCase(), place, { body: { nonsense: true } });
      for (const status of [413, 422]) assert.ok(operation.responses[status], `${method} ${path}: ${status}`);
      assert.ok(operation.responses.default);
      // This agent stores no accounts.
      if (refused.status === 404) continue;
      understood += 1;
      assert.equal(refused.status, 422, `${method} ${path}`);
      for (const variant of schema.oneOf ?? [schema]) {
        const body = leastOf(variant);
        const answer = await call(method.toUpperCase(), place, { body });
        assert.doesNotMatch(
          answer.text,
          /HOLDFAST_REQUEST_INVALID/,
          `${method} ${path} ${JSON.stringify(body)}: ${answer.text}`,
        );
      }
    }
  assert.ok(8 <= understood, `${understood} routes`);
  const source = ["api.ts", "auth-handlers.ts"]
    .map((file) => readFileSync(new URL(`../../../src/agent/api/${file}`, import.meta.url), "utf8"))
    .join();
  const read = [...source.matchAll(/req\.header\("([\w-]+)"\)|integerQuery\("(\w+)"\)/g)].map(
    (one) => one[1] ?? one[2],
  );
  const described = new Set(parameters.map((name) => name.toLowerCase()));
  assert.deepEqual([...described].sort(), [...new Set(read)].sort());
});
