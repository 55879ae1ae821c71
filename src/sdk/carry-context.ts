/**
 * Middleware that propagates the request context in each framework. Register it before parsers and routes.
 */
import { AsyncResource } from "node:async_hooks";
import type { ServerResponse } from "node:http";
import { callState, type IncomingFields, runInContext } from "./context.ts";

interface HasHeaders {
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

interface EmittingRequest extends HasHeaders {
  emit?(event: string | symbol, ...details: unknown[]): boolean;
}

/** Express, and anything connect-like: `app.use(nodeContext)`. With `node:http` alone, `next` is the handler. */
export function nodeContext(request: EmittingRequest, response: unknown, next: () => void): void {
  runInContext(request.headers, () => {
    returnPositionsIn(response);
    // The body arrives in socket events, so a parser's callback would otherwise run in the socket's context.
    if (request.emit !== undefined) request.emit = AsyncResource.bind(request.emit.bind(request));
    next();
  });
}

/** `response` is Node's. A call that outlasts the response has nowhere to return its positions. */
function returnPositionsIn(response: unknown): void {
  const calls = callState();
  const target = response as Partial<ServerResponse> | undefined;
  if (calls === undefined) return;
  calls.hasResponded = () => target?.writableEnded === true;
  calls.onPositions = (name, value) => {
    if (!target?.headersSent) target?.setHeader?.(name, value);
  };
}

/** Hono: `app.use(honoContext)`. */
export function honoContext(
  context: {
    readonly req: { readonly raw: { readonly headers: IncomingFields } };
    header?(name: string, value: string): void;
  },
  next: () => Promise<void>,
): Promise<void> {
  return runInContext(context.req.raw.headers, async () => {
    await next();
    const calls = callState();
    if (calls === undefined) return;
    for (const [name, value] of Object.entries(calls.responseHeaders)) context.header?.(name, value);
    calls.hasResponded = () => true;
  });
}

interface FastifyLike {
  addHook(
    name: "onRequest" | "preValidation",
    hook: (request: HasHeaders, reply: unknown, done: () => void) => void,
  ): unknown;
}

/** Fastify: `app.register(fastifyContext)`. */
export function fastifyContext(app: FastifyLike, _options: unknown, done: () => void): void {
  const resources = new WeakMap<object, AsyncResource>();
  app.addHook("onRequest", (request, reply, next) => {
    runInContext(request.headers, () => {
      returnPositionsIn((reply as { readonly raw?: unknown }).raw);
      resources.set(request, new AsyncResource("holdfast-request"));
      next();
    });
  });
  // Restore the context after body parsing, which runs in the socket's context.
  app.addHook("preValidation", (request, _reply, next) => {
    const resource = resources.get(request);
    if (resource === undefined) next();
    else resource.runInAsyncScope(next);
  });
  done();
}

// Apply the hooks to the whole application, as `fastify-plugin` does.
Object.assign(fastifyContext, { [Symbol.for("skip-override")]: true });
