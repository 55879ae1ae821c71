/** The Express adapter: idempotent route handlers, and database error handling. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { ExpressRequest } from "./framework-types.ts";
import type { Idempotency } from "./idempotency.ts";
import { performMessage, sendReply } from "./node-http.ts";
import { unavailableReply } from "./problem.ts";
import type { AsyncRoute } from "./route.ts";
import type { SqlSession } from "./session.ts";

/** `app.post("/orders", express.json(), idempotentExpress(idempotency, { scopeOf, work }))`, with or without a parser. */
export function idempotentExpress<
  Session extends SqlSession,
  Request extends IncomingMessage = ExpressRequest<IncomingMessage>,
>(
  idempotency: Idempotency<Session>,
  route: AsyncRoute<Session, Request>,
): (request: Request, response: ServerResponse, next: (error?: unknown) => void) => Promise<void> {
  return async (request, response, next) => {
    try {
      sendReply(response, await performMessage(idempotency, route, request));
    } catch (error) {
      next(error);
    }
  };
}

/** Express, and anything connect-like: `app.use(expressErrors)` after all routes. */
export function expressErrors(
  error: unknown,
  _request: unknown,
  response: ServerResponse,
  next: (error?: unknown) => void,
): void {
  const reply = response.headersSent ? null : unavailableReply(error);
  if (reply === null) next(error);
  else sendReply(response, reply);
}
