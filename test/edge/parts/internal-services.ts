/** Three services, and the requests that both data planes must treat alike. Only `inside` is an internal client. */
import assert from "node:assert/strict";
import { get, type IncomingHttpHeaders } from "node:http";
import { text } from "node:stream/consumers";
import type { ServiceRoute } from "../../../src/core/model/routing.ts";
import { startOrigin } from "./origins.ts";
import { patient, service, target } from "./tables.ts";

export const [inside, outside] = ["127.0.0.2", "127.0.0.9"];
export const internalNetworks = ["127.0.0.0/30"];

/** They run in another region than the data plane, and respond with the headers that they get. */
export async function startInternalServices(stack: AsyncDisposableStack) {
  const origin = stack.use(
    await startOrigin(
      ({ url, headers }, response) => url === "/hang" || response.end(JSON.stringify(headers)),
    ),
  );
  const route = (more: Partial<ServiceRoute>) =>
    service([target("central", origin.port)], { rules: patient, ...more });
  const routes = [
    { host: "login.internal", prefix: "" },
    { host: "shop.test", prefix: "/login", isPublic: true },
  ];
  return {
    web: route({ routes: [{ host: "shop.test", prefix: "" }] }),
    login: route({ isInternal: true, routes }),
    stock: route({ isInternal: true }),
  };
}

export function send(
  port: number,
  localAddress: string,
  host: string,
  path: string,
  headers: Record<string, string> = {},
) {
  return new Promise<{ status: number | undefined; body: IncomingHttpHeaders }>((resolve, reject) => {
    get(
      { host: "127.0.0.1", port, localAddress, path, headers: { host, ...headers }, agent: false },
      (response) =>
        resolve(
          text(response).then((body) => ({
            status: response.statusCode,
            body: body.startsWith("{") ? JSON.parse(body) : {},
          })),
        ),
    ).on("error", reject);
  });
}

/** INTERNAL-1, INTERNAL-2 */
export async function assertInternalRules(port: number): Promise<void> {
  const context = { "x-holdfast-chain": "/web", "x-holdfast-deadline-ms": "20000" };
  const claims = {
    ...context,
    "x-forwarded-for": inside,
    forwarded: `for=${inside}`,
    "x-forwarded-host": "shop.test",
  };
  for (const [host, path, fromOutside] of [
    ["shop.test", "/", 200],
    ["shop.test", "/login/a..b?next=/../x", 200],
    ["login.internal", "/login", 403],
    ["LOGIN.internal.:80", "/", 403],
    ["stock", "/", 403],
    ["stock.example", "/", 403],
    ["127.0.0.1", "/stock/1", 403],
    ["shop.test", "/login/../sessions", 403],
    ["shop.test", "/login/%2E%2e/sessions", 403],
    ["shop.test", "/login/x\\..\\..\\sessions", 403],
    ["shop.test", "/login/x%2f..%2f..%2fsessions", 403],
  ] as const) {
    assert.equal((await send(port, outside, host, path, claims)).status, fromOutside, host + path);
    assert.equal((await send(port, inside, host, path)).status, 200, host + path);
  }
  const { body: ofUser } = await send(port, outside, "shop.test", "/login", context);
  assert.deepEqual([ofUser["x-holdfast-chain"], ofUser["x-holdfast-deadline-ms"]], ["/login", undefined]);
  const { body: ofCall } = await send(port, inside, "stock", "/", context);
  assert.equal(ofCall["x-holdfast-chain"], "/web/stock");
  assert.ok(Number(ofCall["x-holdfast-deadline-ms"]) <= 20_000);
  const afterHops = (hops: number) =>
    send(port, inside, "stock", "/", { "x-holdfast-chain": "/stock".repeat(hops) });
  assert.equal((await afterHops(9)).status, 200);
  const { status, body } = await afterHops(10);
  assert.deepEqual([status, body.code], [508, "HOLDFAST_CALL_LOOP"]);
}
