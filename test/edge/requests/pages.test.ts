/** HTML pages without a length, as template engines send them: a region that is lost in the middle of one fails no GET. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { test } from "node:test";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const html = { "content-type": "text/html; charset=utf-8" };

/** The edge prefers west, which responds with `serve`. Central responds with a complete page. */
async function startWorld(serve: (response: ServerResponse, path: string) => void, rules = patient) {
  const stack = new AsyncDisposableStack();
  const state = stack.use(folder());
  const west = stack.use(await startOrigin(({ url = "" }, response) => serve(response, url)));
  const central = stack.use(await startOrigin((_, response) => response.writeHead(200, html).end("central")));
  const edge = stack.use(await startHere(edgeConfig(state.path)));
  const orders = service([target("west", west.port), target("central", central.port)], { rules });
  await edge.apply(signed(table(1, { services: { orders } })));
  return Object.assign(stack, { get: () => fetch(`${edge.http}/page`) });
}

test("a page whose connection breaks is requested from another region", async () => {
  await using world = await startWorld((response) => {
    response.writeHead(200, html).write("x".repeat(100_000), () => response.destroy());
  });
  assert.equal(await (await world.get()).text(), "central");
});

test("a page whose region freezes is requested from another region", async () => {
  const serve = (response: ServerResponse, path: string) => {
    if (path === "/page") response.writeHead(200, html).write("west");
  };
  // West still accepts connections, so it counts as busy for three quarters of the response timeout (`busyMaxMs`).
  await using world = await startWorld(serve, { ...patient, tryTimeoutMs: 700, answerTimeoutMs: 12_000 });
  assert.equal(await (await world.get()).text(), "central");
});

for (const [name, first] of [
  ["slow", "head"],
  ["large", "x".repeat(300_000)],
] as const)
  test(`a ${name} page of a responsive service reaches the client before it is complete`, async () => {
    let finish = () => {};
    await using world = await startWorld((response, path) => {
      if (path !== "/page") return void response.end();
      response.writeHead(200, html).write(first);
      finish = () => response.end("tail");
    });
    const response = await world.get();
    finish();
    assert.equal(await response.text(), `${first}tail`);
  });
