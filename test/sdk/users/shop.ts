/** The SDK as TypeScript services use it: each framework's types reach the route without annotations. */

import { createServer } from "node:http";
import {
  createIdempotency,
  expressErrors,
  fastifyContext,
  fastifyErrors,
  honoContext,
  honoErrors,
  idempotentExpress,
  idempotentFastify,
  idempotentHono,
  idempotentListener,
  idempotentWeb,
  joinWork,
  levelFlags,
  memoryIdempotency,
  nodeContext,
  nodeErrors,
  requestContext,
  webErrors,
} from "@holdfast/sdk";
import { drizzle } from "drizzle-orm/node-postgres";
import express from "express";
import fastify from "fastify";
import { Hono } from "hono";
import pg from "pg";

const pool = new pg.Pool();
const idempotency = createIdempotency({ connect: () => pool.connect() });
export const db = drizzle({ client: joinWork(pool) });

const app = express();
app.use(nodeContext);
app.post(
  "/orders/:shop",
  idempotentExpress(idempotency, {
    scopeOf: (request) => request.get("x-account") ?? "",
    async work(session, { request, body }) {
      const { rows } = await session.query<{ id: string }>("SELECT 1");
      return { status: 201, headers: { location: `${request.baseUrl}/${rows[0]?.id}` }, body };
    },
  }),
);
app.use(expressErrors);

const service = fastify();
service.register(fastifyContext);
service.setErrorHandler(fastifyErrors);
service.post(
  "/orders",
  idempotentFastify(idempotency, {
    scopeOf: (request) => request.hostname,
    work: (_session, { request }) => ({ status: 200, body: request.id }),
  }),
);

const hono = new Hono<{ Variables: { account: string } }>();
hono.use(honoContext, honoErrors);
hono.post(
  "/orders",
  idempotentHono(idempotency, {
    scopeOf: (c) => c.get("account"),
    work: async (_session, { request: c }) => c.json({ path: c.req.path }, 201),
  }),
);

export const POST = webErrors(
  idempotentWeb(idempotency, {
    scopeOf: (request) => request.headers.get("x-account") ?? "",
    work: async (_session, { request }) => Response.json(await request.json()),
  }),
);

const listener = idempotentListener(idempotency, {
  scopeOf: (request) => request.socket.remoteAddress ?? "",
  work: () => ({ status: 204 }),
});
createServer(nodeErrors(listener));

// @ts-expect-error a route says whose keys they are
idempotentExpress(idempotency, { work: () => ({ status: 200 }) });
export const mode: "rw" | "ro" | "static" | null | undefined = requestContext()?.mode;
export const used = [levelFlags({ 0: { a: true } }).level, memoryIdempotency<pg.PoolClient>(() => ({}))];
