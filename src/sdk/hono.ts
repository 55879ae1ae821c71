/** The Hono adapter: idempotent route handlers, and database error handling. */
import type { Answer } from "./answer.ts";
import type { HonoContext } from "./framework-types.ts";
import type { Idempotency } from "./idempotency.ts";
import { bodyTooLarge, unavailableReply } from "./problem.ts";
import { type AsyncRoute, BodyTooLarge, readBody } from "./route.ts";
import type { SqlSession } from "./session.ts";
import { performWeb, responseOf } from "./web.ts";

/** The parts of Hono's context that the SDK uses. */
interface HonoContextLike {
  readonly req: { raw: Request; arrayBuffer(): Promise<ArrayBuffer> };
}

/**
 * `app.post("/orders", idempotentHono(idempotency, { scopeOf, work }))`. The handler may return
 * `c.json(...)`.
 */
export function idempotentHono<
  Session extends SqlSession,
  Context extends HonoContextLike = HonoContext<HonoContextLike>,
>(
  idempotency: Idempotency<Session>,
  route: AsyncRoute<Session, Context, Answer | Response>,
): (context: Context) => Promise<Response> {
  return async (context) => {
    let body: Buffer;
    try {
      body = await bytesOf(context, idempotency.requestMaxBytes);
    } catch (error) {
      if (!(error instanceof BodyTooLarge)) throw error;
      return responseOf(bodyTooLarge(idempotency.requestMaxBytes));
    }
    return await performWeb(idempotency, route, context.req.raw, context, body);
  };
}

/** Reads the body and replaces the request, so that the handler can still call `c.req.json()`. */
async function bytesOf({ req }: HonoContextLike, maxBytes: number): Promise<Buffer> {
  const { raw } = req;
  if (raw.bodyUsed) return Buffer.from(await req.arrayBuffer());
  if (raw.body === null) return Buffer.alloc(0);
  const bytes = await readBody(raw.body as unknown as AsyncIterable<Uint8Array>, maxBytes);
  const { method, headers, signal, url } = raw;
  req.raw = new Request(url, { method, headers, signal, body: bytes as Uint8Array<ArrayBuffer> });
  return bytes;
}

/** `app.use(honoErrors)`, before all routes. */
export async function honoErrors(
  context: { readonly error: Error | undefined; res: Response },
  next: () => Promise<void>,
): Promise<void> {
  await next();
  const reply = context.error === undefined ? null : unavailableReply(context.error);
  if (reply !== null) context.res = responseOf(reply);
}
