/**
 * Database errors on ordinary routes become a 503 that the edge holds and retries; other errors are
 * unchanged.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, get, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, test } from "node:test";
import { serve } from "@hono/node-server";
import express from "express";
import fastify from "fastify";
import { Hono } from "hono";
import pg from "pg";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { expressErrors, fastifyErrors, honoErrors, nodeErrors, webErrors } from "../../../src/sdk/sdk.ts";
import { edgeConfig, folder, startHere } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { rules, service, signed, table, target } from "../../edge/parts/tables.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

let postgres: TestPostgres;
let pool: pg.Pool;
let nobody: number;

before(async () => {
  postgres = await startPostgres();
  await postgres.sql("CREATE TABLE things (name text PRIMARY KEY)");
  pool = new pg.Pool({ connectionString: postgres.url, max: 4 });
  pool.on("error", () => {});
  nobody = await freePort();
});

after(async () => {
  await pool?.end();
  await postgres?.[Symbol.asyncDispose]();
});

/** Path -> the route's behaviour, and whether its failure is a temporary database error. */
const routes: Readonly<Record<string, readonly [isHeld: boolean, () => Promise<unknown>]>> = {
  "/refused": [true, () => new pg.Client({ host: "127.0.0.1", port: nobody }).connect()],
  "/refused-name": [true, () => new pg.Client({ host: "localhost", port: nobody }).connect()],
  "/ended": [true, () => pool.query("SELECT pg_terminate_backend(pg_backend_pid())")],
  "/standby": [
    true,
    async () => {
      const session = await pool.connect();
      try {
        await session.query("BEGIN READ ONLY");
        await session.query("INSERT INTO things VALUES ('a')");
      } finally {
        session.release(true);
      }
    },
  ],
  "/full": [
    true,
    async () => {
      const one = new pg.Pool({ connectionString: postgres.url, max: 1, connectionTimeoutMillis: 50 });
      const session = await one.connect();
      try {
        await one.query("SELECT 1");
      } finally {
        session.release();
        await one.end();
      }
    },
  ],
  "/wrapped": [
    true,
    async () => {
      try {
        await pool.query("SELECT pg_terminate_backend(pg_backend_pid())");
      } catch (error) {
        throw new Error("Failed query", { cause: error });
      }
    },
  ],
  "/dead-callee": [false, () => once(get({ host: "127.0.0.1", port: nobody }), "response")],
  "/syntax": [false, () => pool.query("SELEC 1")],
  "/twice": [false, () => pool.query("INSERT INTO things VALUES ('b'), ('b')")],
  "/bug": [false, () => Promise.reject(new TypeError("x is undefined"))],
  "/other-service": [false, () => fetch(`http://127.0.0.1:${nobody}`)],
};

const answerTo = (path: string) => routes[path]?.[1]() ?? Promise.reject(new Error(path));

const frameworks: Readonly<Record<string, () => Promise<Server>>> = {
  "node:http": async () => createServer(nodeErrors((request) => answerTo(request.url ?? ""))),
  async Express() {
    const app = express();
    app.use((request) => answerTo(request.path));
    app.use(expressErrors);
    app.use(
      (_error: unknown, _request: express.Request, response: express.Response, _next: express.NextFunction) =>
        void response.sendStatus(500),
    );
    return createServer(app);
  },
  async Fastify() {
    const app = fastify();
    app.setErrorHandler(fastifyErrors);
    app.get("*", (request) => answerTo(request.url));
    await app.ready();
    return createServer((request, response) => app.routing(request, response));
  },
  async Hono() {
    const app = new Hono();
    app.use(honoErrors);
    app.onError((_error, c) => c.text("no", 500));
    app.get("*", async (c) => c.json(await answerTo(c.req.path)));
    return serve({ fetch: app.fetch, hostname: "127.0.0.1", port: 0 }) as Server;
  },
  async "web handlers"() {
    const answer = webErrors(async (request: Request) => {
      await answerTo(new URL(request.url).pathname);
      return new Response();
    });
    const orElse = (request: Request) => answer(request).catch(() => new Response("no", { status: 500 }));
    return serve({ fetch: orElse, hostname: "127.0.0.1", port: 0 }) as Server;
  },
};

for (const [framework, start] of Object.entries(frameworks))
  test(`${framework}: a temporarily unavailable database gives 503 with a retry header, and a bug gives 500`, async (t) => {
    t.mock.method(console, "error", () => undefined);
    const server = await start();
    if (!server.listening) await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    for (const [path, [isHeld]] of Object.entries(routes)) {
      const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`);
      const reported = [answer.status, answer.headers.get("x-holdfast-retry")];
      assert.deepEqual(reported, isHeld ? [503, "writer-changing"] : [500, null], path);
      if (isHeld) assert.equal(answer.headers.get("content-type"), "application/problem+json");
      await answer.body?.cancel();
    }
  });

test("while PostgreSQL restarts, clients of an ordinary route see a late response and no error", async () => {
  const own = new pg.Pool({ connectionString: postgres.url, max: 4, connectionTimeoutMillis: 300 });
  own.on("error", () => {});
  const state = folder();
  const origin = await startOrigin(
    nodeErrors(async (_request, response) => {
      const { rows } = await own.query("SELECT count(*)::int AS things FROM things");
      response.end(JSON.stringify(rows[0]));
    }),
  );
  const edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", origin.port)], {
    rules: { ...rules, holdMaxMs: 30_000, tryTimeoutMs: 5_000 },
  });
  assert.equal((await edge.apply(signed(table(3, { services: { things: route } })))).kind, "applied");
  try {
    assert.equal((await fetch(edge.http)).status, 200);
    await postgres.kill();
    const asked = Array.from({ length: 20 }, () => fetch(edge.http));
    await postgres.start();
    const statuses = (await Promise.all(asked)).map(({ status }) => status);
    assert.deepEqual([...new Set(statuses)], [200]);
  } finally {
    await own.end();
    await edge[Symbol.asyncDispose]();
    await origin[Symbol.asyncDispose]();
    state[Symbol.dispose]();
  }
});
