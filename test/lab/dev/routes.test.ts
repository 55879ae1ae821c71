/** Route discovery follows a service's links, including event streams and long polls. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { parseRequest, type RequestTemplate } from "../../../src/lab/dev/request-template.ts";
import { findRoutes } from "../../../src/lab/dev/routes.ts";
import { Visitor } from "../../../src/lab/dev/visitor.ts";

test("an event stream is recognized within a second, and a long poll is listed although it never responds", async (t) => {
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

test("several named requests to one path are kept, and a write rejected with status 200 is not a route", async (t) => {
  const server = serving((_request, body, response) => {
    const { method } = JSON.parse(body) as { method: string };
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
  const named = bodies.map((body) => parseRequest(`POST /rpc ${body}`) as RequestTemplate);
  const { routes, refused } = await findRoutes(visitor, named, "a1b2", []);
  assert.deepEqual(
    routes.map(({ name, template }) => [name, template.body]),
    [
      ["POST /rpc", '{"method":"add","params":{"title":"{unique}"}}'],
      ["POST /rpc (2)", '{"method":"list"}'],
    ],
  );
  assert.deepEqual(refused, ['POST /rpc: 200 "Method not found"']);
});

test("a form request given by the user gets its page's hidden token, and sends the user's cookie along with the service's", async (t) => {
  const page = '<form method="post" action="/new#top"><input type="hidden" name="token" value="t"></form>';
  const server = serving((request, body, response) => {
    if (request.method === "GET") return response.writeHead(200, { "set-cookie": "token=t" }).end(page);
    const isWell = request.headers.cookie === "user=ann; token=t" && body.startsWith("token=t&");
    return response.writeHead(isWell ? 303 : 400).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const visitor = new Visitor((server.address() as AddressInfo).port, 0, { cookie: "user=ann" });
  t.after(() => {
    visitor.close();
    server.close();
  });
  const { routes } = await findRoutes(
    visitor,
    [parseRequest("POST /new title=tea") as RequestTemplate],
    "a1b2",
    [],
  );
  assert.deepEqual(
    routes.map(({ name, status, template }) => [name, status, template.body]),
    [["POST /new", 303, "title={unique}"]],
  );
});

function serving(
  answer: (request: IncomingMessage, body: string, response: ServerResponse) => unknown,
): Server {
  return createServer(
    (request, response) => void text(request).then((body) => answer(request, body, response)),
  );
}
