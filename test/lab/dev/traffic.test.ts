/** What a drill sends, and which component it attributes each response to. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { parseRequest, type RequestTemplate } from "../../../src/lab/dev/request-template.ts";
import type { Route } from "../../../src/lab/dev/routes.ts";
import { Traffic, type Visit } from "../../../src/lab/dev/traffic.ts";
import { Visitor } from "../../../src/lab/dev/visitor.ts";
import { writerChanging } from "../../../src/sdk/problem.ts";

const route = (name: string, more: Partial<RequestTemplate> = {}): Route => ({
  name,
  template: { ...(parseRequest(name) as RequestTemplate), ...more },
  status: 200,
  complaint: null,
  firstMs: 0,
  isEndless: false,
  rows: 1,
  needsKey: false,
  isIdempotent: null,
});

async function visitsOf(
  t: TestContext,
  routes: readonly Route[],
  count: number,
  answer: RequestListener,
): Promise<readonly Visit[]> {
  const server = createServer(answer);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const visitors = Array.from({ length: 6 }, (_, number) => new Visitor(port, number, {}));
  t.after(() => {
    for (const visitor of visitors) visitor.close();
    server.close();
  });
  const traffic = new Traffic(routes, visitors, { perSecond: 500, word: (number) => `w${number}` });
  while (traffic.visits.length < count) await sleep(5);
  return await traffic.stop();
}

test("every visitor sends every route", async (t) => {
  const routes = ["POST /a", "GET /a", "GET /b", "GET /c"].map((name) => route(name));
  const asked = new Set<string>();
  await visitsOf(t, routes, 54, ({ method, url, socket }, response) => {
    asked.add(`${socket.remoteAddress} ${method} ${url}`);
    response.end();
  });
  assert.equal(asked.size, 6 * routes.length);
});

test("an SDK rejection is attributed to the service, and one without a region to the edge", async (t) => {
  const { status, headers, body } = writerChanging("unknown", "the database is away");
  const visits = await visitsOf(t, [route("POST /sdk"), route("GET /edge")], 3, ({ url }, response) => {
    if (url === "/sdk") response.setHeader("x-holdfast-region", "eu-west");
    response.writeHead(status, Object.fromEntries(headers)).end(body);
  });
  assert.deepEqual(Object.fromEntries(visits.map(({ route: name, code }) => [name, code])), {
    "POST /sdk": null,
    "GET /edge": "HOLDFAST_WRITER_CHANGING",
  });
});

test("a form's page counts as a request, and the form is submitted only if the page loaded", async (t) => {
  const routes = [route("POST /a", { page: "/well" }), route("POST /b", { page: "/broken" })];
  const visits = await visitsOf(t, routes, 6, ({ url }, response) =>
    response.writeHead(url === "/broken" ? 500 : 200).end(),
  );
  assert.deepEqual(
    new Set(visits.map(({ route: name, status }) => `${name} ${status}`)),
    new Set(["GET /well 200", "POST /a 200", "GET /broken 500"]),
  );
});
