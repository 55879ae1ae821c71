/** The Fastify adapter: idempotent route handlers, and database error handling. */
import type { Reply } from "./answer.ts";
import { contentOf as contentIn } from "./content.ts";
import type { FastifyRequest } from "./framework-types.ts";
import type { Idempotency } from "./idempotency.ts";
import { unavailableReply } from "./problem.ts";
import type { AsyncRoute } from "./route.ts";
import type { SqlSession } from "./session.ts";

/** The parts of Fastify's request and reply that the SDK uses. */
interface FastifyRequestLike {
  readonly method: string;
  readonly originalUrl: string;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body?: unknown;
  readonly file?: unknown;
  readonly files?: unknown;
  readonly raw?: { readonly socket?: { readonly destroyed?: boolean } };
}

interface FastifyReplyLike {
  code(status: number): unknown;
  header(name: string, value: string): unknown;
  send(body: Buffer): unknown;
}

/** `app.post("/orders", idempotentFastify(idempotency, { scopeOf, work }))`. The body is what Fastify's parser made of it. */
export function idempotentFastify<
  Session extends SqlSession,
  Request extends FastifyRequestLike = FastifyRequest<FastifyRequestLike>,
>(
  idempotency: Idempotency<Session>,
  { scopeOf, contentOf = contentIn, required, work }: AsyncRoute<Session, Request>,
): (request: Request, reply: FastifyReplyLike) => Promise<unknown> {
  return async (request, reply) => {
    const { body, method, originalUrl: path } = request;
    const key = request.headers["idempotency-key"]?.toString();
    const call = {
      method,
      path,
      key,
      body: await contentOf(request, body),
      contentType: request.headers["content-type"]?.toString(),
      scope: await scopeOf(request),
      required: required ?? true,
      isWanted: () => request.raw?.socket?.destroyed !== true,
    };
    const response = await idempotency.perform(call, (session) => work(session, { request, body }));
    return sendReply(reply, response);
  };
}

/** Fastify: `app.setErrorHandler(fastifyErrors)`. */
export function fastifyErrors(error: unknown, _request: unknown, reply: FastifyReplyLike): unknown {
  const unavailable = unavailableReply(error);
  if (unavailable === null) throw error;
  return sendReply(reply, unavailable);
}

function sendReply(reply: FastifyReplyLike, { status, headers, body }: Reply): FastifyReplyLike {
  reply.code(status);
  // Fastify accumulates `set-cookie`. For any other header, the last value wins.
  for (const [name, value] of headers) reply.header(name, value);
  reply.send(body);
  return reply;
}
