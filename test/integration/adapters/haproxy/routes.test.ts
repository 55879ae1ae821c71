/** A real HAProxy and a real edge select the same service for a request, and serve it although its health check fails everywhere. */
import assert from "node:assert/strict";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { HaproxyRouter } from "../../../../src/adapters/haproxy/haproxy-router.ts";
import { type HaproxyLayout, socketPathOf } from "../../../../src/adapters/haproxy/layout.ts";
import { prepareFiles } from "../../../../src/adapters/haproxy/prepare.ts";
import { RuntimeSocket } from "../../../../src/adapters/haproxy/runtime-socket.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import type { Routed } from "../../../../src/core/model/traffic/routes.ts";
import { accept } from "../../../../src/core/traffic/accept.ts";
import { sha256, verifyTable } from "../../../../src/edge/table/signature.ts";
import { skip, startHaproxy } from "../../../adapters/haproxy/place.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { keys, patient, service, signed, table, target } from "../../../edge/parts/tables.ts";

const declared: readonly Routed[] = [
  { name: "tenants", routes: [{ host: "*.shop.test", prefix: "" }] },
  { name: "web", routes: [{ host: "www.shop.test", prefix: "" }, { prefix: "/static" }] },
  { name: "api", routes: [{ host: "www.shop.test", prefix: "/api" }] },
  { name: "stock" },
];
const expected = [
  ["www.shop.test", "/", "web"],
  ["WWW.shop.test.:8080", "/api?page=2", "api"],
  ["www.shop.test", "/api/orders", "api"],
  ["www.shop.test", "/apiary", "web"],
  ["www.shop.test", "/stock/1", "web"],
  ["stock.shop.test", "/static", "tenants"],
  ["other.test", "/static/app.js", "web"],
  ["stock", "/static", "stock"],
  ["stock.internal", "/", "stock"],
  ["other.test", "/stock/1", "stock"],
  ["shop.test", "/", null],
  ["api", "/api", null],
] as const;

function serviceAt(port: number, host: string, path: string): Promise<string | null> {
  return new Promise((resolve, reject) => {
    get({ host: "127.0.0.1", port, path, headers: { host }, agent: false }, (response) =>
      resolve(text(response).then((body) => (response.statusCode === 200 ? body : null))),
    ).on("error", reject);
  });
}

test("routes and names select the same service in both data planes", { skip }, async () => {
  await using stack = new AsyncDisposableStack();
  const services = [];
  for (const { name, routes } of declared) {
    const origin = await startOrigin(({ url }, response) =>
      response.writeHead(url === "/ready" ? 404 : 200).end(name),
    );
    const route = service([target("west", stack.use(origin).port)], {
      rules: patient,
      ...(routes && { routes }),
    });
    services.push({
      name,
      routes,
      route,
      targets: route.targets,
      tryTimeoutMs: 5000,
      checks: { path: "/ready", timeoutMs: 5000 },
    });
  }
  const bind = { host: "127.0.0.1", port: await freePort() };
  const layout: HaproxyLayout = {
    name: "haproxy",
    region: "west",
    bind,
    folder: stack.use(folder()).path,
    services,
  };
  await prepareFiles(layout);
  stack.use(await startHaproxy(layout));
  const router = new HaproxyRouter(layout, {
    verify: (one) => verifyTable(one, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (_table, { targets }) => targets,
  });
  stack.defer(() => router.close());
  const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path)));
  const routing = signed(
    table(1, { services: Object.fromEntries(services.map(({ name, route }) => [name, route])) }),
  );
  await edge.apply(routing);
  assert.equal((await router.apply(routing, AbortSignal.timeout(20_000))).kind, "applied");
  const socket = new RuntimeSocket(socketPathOf(layout));
  const isAllDown = async () => !(await socket.ask("show stat", AbortSignal.timeout(20_000))).includes(",UP");
  await until(isAllDown, "every server fails its check", 20_000);
  for (const port of [bind.port, Number(new URL(edge.http).port)])
    for (const [host, path, name] of expected)
      assert.equal(await serviceAt(port, host, path), name, `${host}${path}`);
});
