/** Health checks of load balancers: HAProxy uses HTTP/1.0 without Host, and others use HEAD. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { edgeConfig, folder, startHere, until } from "./parts/edges.ts";
import { openRaw } from "./parts/raw-client.ts";
import { service, signed, table, target } from "./parts/tables.ts";

test("a healthy edge passes load balancer checks on both the client and the admin listener", async () => {
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", 1)]) } })));
  for (const [url, path] of [
    [edge.http, "/.holdfast/readyz"],
    [edge.admin, "/readyz"],
    [edge.admin, "/livez"],
  ] as const)
    for (const asked of [
      `GET ${path} HTTP/1.0`,
      `HEAD ${path} HTTP/1.0`,
      `HEAD ${path} HTTP/1.1\r\nHost: a`,
    ]) {
      using client = openRaw(url, `${asked}\r\nConnection: close\r\n\r\n`);
      await until(() => client.isClosed, "it gets a response");
      assert.match(client.text, /^HTTP\/1\.[01] 200 /, `${url} ${asked}`);
      assert.equal(client.text.endsWith("\r\n\r\n"), asked.startsWith("HEAD"), "a body only for GET");
    }
});
