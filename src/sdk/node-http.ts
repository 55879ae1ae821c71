/** The `node:http` adapter: an idempotent request listener, and database error handling. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Reply } from "./answer.ts";
import { contentOf as contentIn, hasBody, isEmpty } from "./content.ts";
import type { Idempotency } from "./idempotency.ts";
import { bodyTooLarge, unavailableReply } from "./problem.ts";
import { type AsyncRoute, BodyTooLarge, readBody } from "./route.ts";
import type { SqlSession } from "./session.ts";

/** What connect-like frameworks add to Node's request. */
interface ParsedMessage extends IncomingMessage {
  readonly body?: unknown;
  readonly file?: unknown;
  readonly files?: unknown;
  readonly originalUrl?: string;
}

/** Rejects with the handler's error before anything is sent, so the service chooses the error response. */
export function idempotentListener<Session extends SqlSession, Request extends IncomingMessage>(
  idempotency: Idempotency<Session>,
  route: AsyncRoute<Session, Request>,
): (request: Request, response: ServerResponse) => Promise<void> {
  return async (request, response) => {
    const reply = await performMessage(idempotency, route, request);
    sendReply(response, reply);
  };
}

export async function performMessage<Session extends SqlSession, Request extends IncomingMessage>(
  idempotency: Idempotency<Session>,
  { scopeOf, contentOf = contentIn, required, work }: AsyncRoute<Session, Request>,
  request: Request,
): Promise<Reply> {
  const { body: parsed, originalUrl, url, method = "" } = request as ParsedMessage;
  let body = parsed;
  try {
    if (isUnread(request)) body = await readBody(request, idempotency.requestMaxBytes);
  } catch (error) {
    if (error instanceof BodyTooLarge) return bodyTooLarge(idempotency.requestMaxBytes);
    throw error;
  }
  const call = {
    method,
    path: originalUrl ?? url ?? "/",
    key: request.headers["idempotency-key"]?.toString(),
    body: await contentOf(request, body),
    contentType: request.headers["content-type"],
    scope: await scopeOf(request),
    required: required ?? true,
    isWanted: () => !request.socket.destroyed,
  };
  return await idempotency.perform(call, (session) => work(session, { request, body }));
}

/** Parsers skip bodies of other content types. In Express 4 they then set `body` to `{}`. */
function isUnread(request: ParsedMessage): boolean {
  const { body } = request;
  return !request.readableDidRead && (body === undefined || (isEmpty(body) && hasBody(request)));
}

/**
 * Handles database errors: `createServer(nodeErrors(async (request, response) => ...))`. Any other error is
 * logged to stderr, and gets a 500 unless the response has started.
 */
export function nodeErrors(
  listener: (request: IncomingMessage, response: ServerResponse) => unknown,
): (request: IncomingMessage, response: ServerResponse) => void {
  const serve = async (request: IncomingMessage, response: ServerResponse) =>
    await listener(request, response);
  return (request, response) => {
    serve(request, response).catch((error: unknown) => {
      const reply = unavailableReply(error);
      if (reply === null) console.error(error);
      if (response.headersSent) response.destroy();
      else if (reply === null) response.writeHead(500).end();
      else sendReply(response, reply);
    });
  };
}

const appendedHeaders: ReadonlySet<string> = new Set(["set-cookie", "vary"]);

export function sendReply(response: ServerResponse, { status, headers, body }: Reply): void {
  const values = new Map<string, string[]>();
  for (const [name, value] of headers) values.set(name, [...(values.get(name) ?? []), value]);
  response.statusCode = status;
  for (const [name, each] of values) {
    // Preserve values that session or CORS middleware has already set.
    const before = appendedHeaders.has(name) ? [response.getHeader(name) ?? []].flat().map(String) : [];
    const all = [...before, ...each];
    response.setHeader(name, all.length === 1 ? (all[0] as string) : all);
  }
  if (status !== 204 && status !== 304) response.setHeader("content-length", body.length);
  response.end(body);
}
