/**
 * The request context from the edge: under each framework, through a real edge, and propagated to other
 * services.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type pg from "pg";
import {
  createIdempotency,
  onRequestContext,
  type RequestContext,
  requestContext,
  runInContext,
  tracedFetch,
  traceHeaders,
} from "../../src/sdk/sdk.ts";
import { frameworks } from "./parts/services.ts";

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const fields = {
  "x-request-id": "request-17",
  "x-holdfast-region": "eu-west",
  "x-holdfast-edge": "edge-eu-west",
  "x-holdfast-generation": "12",
  "x-holdfast-epoch": "7",
  "x-holdfast-mode": "ro",
  "x-holdfast-level": "2",
  "x-holdfast-flags": "lite=?1, recommendations=?0, search",
  traceparent,
  tracestate: "vendor=a, other=b",
};
const reported: RequestContext = {
  requestId: "request-17",
  region: "eu-west",
  edge: "edge-eu-west",
  generation: 12,
  epoch: 7,
  mode: "ro",
  level: 2,
  flags: { lite: true, recommendations: false, search: true },
  trace: { traceparent, tracestate: "vendor=a,other=b" },
};
const untold: RequestContext = {
  requestId: null,
  region: null,
  edge: null,
  generation: null,
  epoch: null,
  mode: null,
  level: null,
  flags: null,
  trace: null,
};

const idempotency = createIdempotency<pg.PoolClient>({ connect: () => Promise.reject(new Error("none")) });
const parts = { idempotency, work: async () => ({ status: 200 }) };

for (const [framework, start] of Object.entries(frameworks))
  test(`${framework}: a handler knows the context of its own request, also behind a parsed body`, async (t) => {
    const service = await start(parts);
    t.after(() => service.close());
    const ask = async (headers: Record<string, string>, method: string) => {
      const body = method === "POST" ? { body: JSON.stringify({ some: "body" }) } : {};
      const type = { "content-type": "application/json", ...headers };
      const answer = await fetch(`${service.url}/context`, { method, headers: type, ...body });
      return (await answer.json()) as RequestContext;
    };
    const asked = Array.from({ length: 40 }, async (_, index) => {
      const level = String(index % 5);
      const method = index % 2 === 0 ? "POST" : "GET";
      const context = await ask({ ...fields, "x-holdfast-level": level }, method);
      assert.deepEqual(context, { ...reported, level: index % 5 });
    });
    await Promise.all(asked);
    assert.deepEqual(await ask({}, "GET"), untold);
  });

test("there is no context outside a request, and inside one it survives awaits", async () => {
  assert.equal(requestContext(), null);
  await runInContext(fields, async () => {
    await sleep(1);
    assert.deepEqual(requestContext(), reported);
  });
  assert.deepEqual(
    runInContext(new Headers(fields), () => requestContext()),
    reported,
  );
  assert.equal(requestContext(), null);
});

test("invalid numbers, modes and traces are ignored", () => {
  const odd = {
    "x-holdfast-generation": "1e3",
    "x-holdfast-epoch": "-1",
    "x-holdfast-mode": "rwx",
    "x-holdfast-level": "9999999999999999",
    traceparent: "00-0-0-0",
    tracestate: "a=b",
  };
  assert.deepEqual(
    runInContext(odd, () => requestContext()),
    untold,
  );
});

test("listeners are called for each request until they unsubscribe", () => {
  const received: (number | null)[] = [];
  const stop = onRequestContext(({ level }) => received.push(level));
  runInContext(fields, () => undefined);
  stop();
  runInContext(fields, () => undefined);
  assert.deepEqual(received, [2]);
});

test("only valid W3C trace headers are propagated", () => {
  const id = "4bf92f3577b34da6a3ce929d0e0e4736";
  const span = "00f067aa0ba902b7";
  const rows: readonly [string, string | null][] = [
    [`00-${id}-${span}-01`, `00-${id}-${span}-01`],
    [`00-${id}-${span}-ff`, `00-${id}-${span}-ff`],
    [`cc-${id}-${span}-03-later`, `00-${id}-${span}-01`],
    [`cc-${id}-${span}-02`, `00-${id}-${span}-00`],
    [`00-${id}-${span}-01-later`, null],
    [`ff-${id}-${span}-01`, null],
    [`00-${"0".repeat(32)}-${span}-01`, null],
    [`00-${id}-${"0".repeat(16)}-01`, null],
    [`00-${id.toUpperCase()}-${span}-01`, null],
    [`00-${id}-${span}`, null],
    ["", null],
  ];
  for (const [sent, passed] of rows) {
    const { traceparent: got = null } = runInContext({ traceparent: sent, tracestate: "a=1" }, traceHeaders);
    assert.equal(got, passed, sent);
  }
  const states: readonly [string, string | undefined][] = [
    ["a=1,b=2", "a=1,b=2"],
    [" a=1 ,, b=2 ", "a=1,b=2"],
    ["tenant@vendor=x y", "tenant@vendor=x y"],
    ["A=1", undefined],
    ["a", undefined],
    ["a=1=2", undefined],
    ["", undefined],
    [Array.from({ length: 33 }, (_, n) => `a${n}=1`).join(","), undefined],
    // Section 3.3.1.5: 512 characters, cut by whole members, long ones first, then from the end.
    [`a=${"x".repeat(255)},b=${"x".repeat(255)}`, `a=${"x".repeat(255)}`],
    [`a=1,b=${"x".repeat(200)},${members(10, 40)}`, `a=1,${members(10, 40)}`],
    [members(30, 20), members(24, 20)],
  ];
  for (const [sent, passed] of states)
    assert.equal(runInContext({ traceparent, tracestate: sent }, traceHeaders).tracestate, passed, sent);
  assert.deepEqual(traceHeaders(), {});
});

/** `count` members, each of `length` characters. */
function members(count: number, length: number): string {
  return Array.from({ length: count }, (_, n) => `m${String(n).padStart(2, "0")}=`.padEnd(length, "x")).join(
    ",",
  );
}

test("tracedFetch propagates the trace, and never overrides the caller's headers", async (t) => {
  const seen: IncomingHttpHeaders[] = [];
  const server = createServer((request, response) => {
    seen.push(request.headers);
    response.end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const other = traceparent.replace("4bf9", "aaaa");
  await runInContext(fields, async () => {
    await tracedFetch(url);
    await tracedFetch(new Request(url, { headers: { "x-own": "1" } }), { method: "POST", body: "x" });
    await tracedFetch(url, { headers: { traceparent: other, "x-request-id": "mine-too" } });
  });
  await tracedFetch(url);
  const parts = seen.map((headers) => [headers.traceparent, headers.tracestate, headers["x-request-id"]]);
  assert.deepEqual(parts, [
    [traceparent, "vendor=a,other=b", "request-17"],
    [traceparent, "vendor=a,other=b", "request-17"],
    [other, undefined, "mine-too"],
    [undefined, undefined, undefined],
  ]);
  assert.equal(seen[1]?.["x-own"], "1");
});
