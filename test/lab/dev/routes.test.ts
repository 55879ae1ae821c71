/** What a service can be asked is found by its links, also where it streams or waits on purpose. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { findRoutes } from "../../../src/lab/dev/routes.ts";
import { parseRequest, type Shape } from "../../../src/lab/dev/shape.ts";
import { Visitor } from "../../../src/lab/dev/visitor.ts";

test("an event stream is known by its first second, and a long poll is named although it never answers", async (t) => {
  const page =
    '<a href="/items">all</a> <a href="/events">news</a> <a href="/poll">more</a> <a href="/gone">old</a>';
  const server = createServer((request, response) => {
    if (request.url === "/events")
      return response.writeHead(200, { "content-type": "text/event-stream" }).write("data: tea\n\n");
    if (request.url === "/poll") return;
    if (request.url === "/items") return response.end("[]");
    return response.writeHead(request.url === "/" ? 200 : 404, { "content-type": "text/html" }).end(page);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const visitor = new Visitor((server.address() as AddressInfo).port, 0, {});
  t.after(() => visitor.close());
  const { routes, refused } = await findRoutes(visitor, [], "a1b2", [], 3000);
  assert.deepEqual(
    routes.map(({ name, isEndless }) => [name, isEndless]),
    [
      ["GET /", false],
      ["GET /items", false],
      ["GET /events", true],
    ],
  );
  assert.deepEqual(refused, ["GET /poll: no answer in time"]);
});

test("named requests to one path all stay, and a write that is refused with status 200 is no route", async (t) => {
  const server = createServer(async (request, response) => {
    const { method } = (await json(request)) as { method: string };
    const answer = ["add", "list"].includes(method)
      ? { result: 1 }
      : { error: { message: "Method not found" } };
    response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(answer));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const visitor = new Visitor((server.address() as AddressInfo).port, 0, {});
  t.after(() => {
    visitor.close();
    server.close();
  });
  const bodies = ['{"method":"add","params":{"title":"tea"}}', '{"method":"list"}', '{"method":"lsit"}'];
  const named = bodies.map((body) => parseRequest(`POST /rpc ${body}`) as Shape);
  const { routes, refused } = await findRoutes(visitor, named, "a1b2", []);
  assert.deepEqual(
    routes.map(({ name, shape }) => [name, shape.body]),
    [
      ["POST /rpc", '{"method":"add","params":{"title":"{unique}"}}'],
      ["POST /rpc (2)", '{"method":"list"}'],
    ],
  );
  assert.deepEqual(refused, ['POST /rpc: 200 "Method not found"']);
});
