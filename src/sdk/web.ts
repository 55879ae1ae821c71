/**
 * The adapter for Fetch API handlers (`Request` and `Response`). Next.js route handlers and the Hono adapter
 * use it.
 */
import type { Answer, Reply } from "./answer.ts";
import type { Idempotency } from "./idempotency.ts";
import { overlay } from "./overlay.ts";
import { bodyTooLarge, unavailableReply } from "./problem.ts";
import { type Asked, type AsyncRoute, BodyTooLarge, readBody } from "./route.ts";
import type { SqlSession } from "./session.ts";
import { redirectIn } from "./thrown-redirect.ts";

/** `Context`: the second argument of the handler, which has `params` in Next.js. */
export interface WebRoute<Session extends SqlSession, Incoming = Request, Context = unknown> {
  /** See `Route` for all four. */
  readonly scopeOf: (request: Incoming, context: Context) => string | Promise<string>;
  readonly contentOf?: (request: Incoming, body: unknown, context: Context) => unknown;
  readonly required?: boolean;
  readonly work: (
    session: Session,
    input: Asked<Incoming> & { readonly context: Context },
  ) => Answer | Response | Promise<Answer | Response>;
}

/** Next.js checks the type of a handler's second parameter, and refuses an optional one unless it is `unknown`. */
type ContextParameter<Context> = unknown extends Context ? [context?: unknown] : [context: Context];

/** `export const POST = idempotentWeb(idempotency, { scopeOf, work })`. The work may return a `Response`, or call `redirect()`. */
export function idempotentWeb<
  Session extends SqlSession,
  Incoming extends Request = Request,
  Context = unknown,
>(
  idempotency: Idempotency<Session>,
  { scopeOf, contentOf, required = true, work }: WebRoute<Session, Incoming, Context>,
): (request: Incoming, ...context: ContextParameter<Context>) => Promise<Response> {
  return async (request, ...rest) => {
    const context = rest[0] as Context;
    const route: AsyncRoute<Session, Incoming, Answer | Response> = {
      scopeOf: (incoming) => scopeOf(incoming, context),
      ...(contentOf && { contentOf: (incoming, body) => contentOf(incoming, body, context) }),
      required,
      work: (session, input) => work(session, { ...input, context }),
    };
    let body: Buffer;
    try {
      const chunks = request.body as unknown as AsyncIterable<Uint8Array> | null;
      body = chunks === null ? Buffer.alloc(0) : await readBody(chunks, idempotency.requestMaxBytes);
    } catch (error) {
      if (!(error instanceof BodyTooLarge)) throw error;
      return responseOf(bodyTooLarge(idempotency.requestMaxBytes));
    }
    return await performWeb(idempotency, route, request, withReadableBody(request, body), body);
  };
}

/** `request` is the object that the route's callbacks receive. */
export async function performWeb<Session extends SqlSession, Incoming>(
  idempotency: Idempotency<Session>,
  { scopeOf, contentOf, required, work }: AsyncRoute<Session, Incoming, Answer | Response>,
  raw: Request,
  request: Incoming,
  body: Buffer,
): Promise<Response> {
  const { pathname, search } = new URL(raw.url);
  const call = {
    method: raw.method,
    path: pathname + search,
    key: raw.headers.get("idempotency-key"),
    body: contentOf === undefined ? body : await contentOf(request, body),
    contentType: raw.headers.get("content-type"),
    scope: await scopeOf(request),
    required: required ?? true,
    isWanted: () => !raw.signal.aborted,
  };
  const respond = async (session: Session) => {
    try {
      return await work(session, { request, body });
    } catch (thrown) {
      const redirect = redirectIn(thrown);
      if (redirect === null) throw thrown;
      return redirect;
    }
  };
  return responseOf(await idempotency.perform(call, async (session) => answerOf(await respond(session))));
}

/** Makes `request.json()` and similar methods work again after the body was consumed. */
function withReadableBody<Incoming extends Request>(request: Incoming, body: Buffer): Incoming {
  const type = request.headers.get("content-type");
  const freshBody = () =>
    new Response(body as Uint8Array<ArrayBuffer>, { headers: type === null ? {} : { "content-type": type } });
  return overlay(request, {
    arrayBuffer: () => freshBody().arrayBuffer(),
    blob: () => freshBody().blob(),
    formData: () => freshBody().formData(),
    json: () => freshBody().json(),
    text: () => freshBody().text(),
  });
}

async function answerOf(result: Answer | Response): Promise<Answer> {
  if (!("arrayBuffer" in result)) return result;
  const headers: Record<string, string | string[]> = {};
  for (const [name, value] of result.headers) if (name !== "set-cookie") headers[name] = value;
  const cookies = result.headers.getSetCookie();
  if (0 < cookies.length) headers["set-cookie"] = cookies;
  return { status: result.status, headers, body: new Uint8Array(await result.arrayBuffer()) };
}

/** Handles database errors: `export const GET = webErrors(async (request) => ...)`. */
export function webErrors<Args extends readonly unknown[]>(
  handler: (...args: Args) => Response | Promise<Response>,
): (...args: Args) => Promise<Response> {
  return async (...args) => {
    try {
      return await handler(...args);
    } catch (error) {
      const reply = unavailableReply(error);
      if (reply === null) throw error;
      return responseOf(reply);
    }
  };
}

export function responseOf({ status, headers, body }: Reply): Response {
  const fields = new Headers();
  for (const [name, value] of headers) fields.append(name, value);
  const hasBody = status !== 204 && status !== 304;
  return new Response(hasBody ? (body as Uint8Array<ArrayBuffer>) : null, { status, headers: fields });
}
