/** Without a fault, users stay in their region, one client's refusals affect no other, and static files are fetched once. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { test } from "node:test";
import type { ServiceRoute } from "../../../src/core/model/routing.ts";
import type { EdgeConfig } from "../../../src/edge/config.ts";
import { accustom, edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { type Listener, startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

async function start(
  stack: AsyncDisposableStack,
  listener: Listener,
  config: Partial<EdgeConfig> = {},
  more: Partial<ServiceRoute> = {},
) {
  const west = stack.use(await startOrigin(listener));
  const central = stack.use(
    await startOrigin((_, response) => response.setHeader("set-cookie", "id=2").end("central")),
  );
  const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path, config)));
  const route = service([target("west", west.port), target("central", central.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: { ...route, traffic: {}, ...more } } })));
  const get = async (path: string, cookie?: string) =>
    (await fetch(edge.http + path, { headers: cookie ? { cookie } : {} })).text();
  return { edge, get };
}

test("503 responses to one client neither lower the concurrency limit nor move another session to another region", async () => {
  await using stack = new AsyncDisposableStack();
  const { edge, get } = await start(stack, ({ url, headers }, response) => {
    if (url === "/healthz" || headers.cookie) response.end("west");
    else response.writeHead(503, url === "/?later" ? { "retry-after": "1" } : {}).end();
  });
  for (let round = 0; round < 8; round++) {
    for (const path of ["/", "/?later", "/?later", "/?later"]) await get(path);
    assert.equal(await get("/", "id=1"), "west");
  }
  const { upstreams } = (await edge.state()) as { upstreams: { limit: number }[] };
  assert.equal(upstreams[0]?.limit, 64);
});

test("a full region keeps its sessions, and a new user stays where the first request went", async () => {
  await using stack = new AsyncDisposableStack();
  const waiting: ServerResponse[] = [];
  const { edge, get } = await start(
    stack,
    ({ url }, response) => (url === "/?waits" ? waiting.push(response) : response.end("west")),
    { region: "central" },
    { prefer: { regions: ["west"] } },
  );
  await accustom(edge.http, "/");
  const pages = Array.from({ length: 60 }, () => get("/?waits", "id=1"));
  await until(() => waiting.length === 60, "all are in west");
  const cookies = (await fetch(edge.http)).headers.getSetCookie().map((text) => text.split(";")[0]);
  for (const response of waiting) response.end();
  await Promise.all(pages);
  assert.deepEqual(cookies, ["id=2", "holdfast-region-orders=central"]);
  assert.equal(await get("/", cookies.join("; ")), "central");
  const withToken = { cookie: cookies.join("; "), authorization: "Bearer 1" };
  assert.equal(await (await fetch(edge.http, { headers: withToken })).text(), "west");
});

test("by default, only complete responses that are public and immutable are cached", async () => {
  const control = "public, max-age=60, immutable";
  const listener: Listener = ({ url = "" }, response) => {
    seen.push(url);
    response.setHeader("cache-control", control.replace(url.slice(1), "other"));
    if (url === "/cookie") response.setHeader("set-cookie", "id=1");
    if (url === "/missing") response.statusCode = 404;
    if (url === "/broken") response.write(body, () => response.destroy());
    else if (url === "/chunked") response.write(body, () => response.end());
    else response.end(body);
  };
  const body = "0123456789".repeat(15_000);
  const seen: string[] = [];
  const uncached = ["/public", "/immutable", "/cookie", "/missing", "/broken"];
  const paths = ["/file", "/chunked", ...uncached];
  for (const config of [{ cache: undefined }, { cache: false }]) {
    await using stack = new AsyncDisposableStack();
    const { get } = await start(stack, listener, config);
    for (const path of [...paths, ...paths])
      assert.equal((await get(path).catch(() => "")) === body, path !== "/broken", path);
    assert.deepEqual(seen.splice(0), [...paths, ...(config.cache === false ? paths : uncached)]);
  }
});

test("neither a route's 502 nor a hedge takes a sticky session out of its region", async () => {
  await using stack = new AsyncDisposableStack();
  const listener: Listener = ({ url }, response) =>
    void setTimeout(
      () => response.writeHead(url === "/partner" ? 502 : 200).end("west"),
      url === "/slow" ? 150 : 0,
    );
  const traffic = { affinity: { kind: "cookie", name: "id" }, hedge: { after: 0.5 } } as const;
  const { get } = await start(stack, listener, {}, { traffic });
  for (let count = 0; count < 4; count++) await get("/partner");
  for (const path of ["/", "/partner", "/", "/slow"])
    assert.equal(await get(path, "id=1; holdfast-route-orders=west.x"), "west", path);
});

test("an immutable file is cached for each original host, until a reload finds it changed", async () => {
  await using stack = new AsyncDisposableStack();
  let isRemoved = false;
  const listener: Listener = ({ headers }, response) => {
    if (isRemoved) response.writeHead(404).end("removed");
    else
      response.setHeader("cache-control", "public, max-age=60, immutable").end(headers["x-forwarded-host"]);
  };
  const { edge } = await start(stack, listener, { cache: undefined, trustedProxies: ["127.0.0.1/32"] });
  const get = async (host: string, more = {}) =>
    (await fetch(edge.http, { headers: { "x-forwarded-host": host, ...more } })).text();
  assert.deepEqual([await get("a"), await get("b")], ["a", "b"]);
  isRemoved = true;
  await get("a", { "cache-control": "no-cache" });
  assert.deepEqual([await get("a"), await get("b")], ["removed", "b"]);
});
