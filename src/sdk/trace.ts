/** Propagates the current request's trace to outgoing requests. */
import { edgeFields, requestContext } from "./context.ts";

/**
 * Returns the current request's `traceparent`, `tracestate` and `x-request-id`, for an outgoing request.
 *
 * The values are unchanged: the SDK records no spans, so a new parent ID would refer to nothing. Headers from
 * the service's own tracer take precedence.
 */
export function traceHeaders(): Record<string, string> {
  const context = requestContext();
  const headers: Record<string, string> = {};
  if (context === null) return headers;
  const { trace, requestId } = context;
  if (trace !== null) headers.traceparent = trace.traceparent;
  if (trace !== null && trace.tracestate !== null) headers.tracestate = trace.tracestate;
  if (requestId !== null) headers[edgeFields.requestId] = requestId;
  return headers;
}

/**
 * A `fetch` that propagates the trace. It keeps the caller's headers, and adds `tracestate` only with its own
 * `traceparent`.
 */
export async function tracedFetch(input: string | URL | Request, init: RequestInit = {}): Promise<Response> {
  const set = init.headers ?? (input instanceof Request ? input.headers : undefined);
  const headers = new Headers(set);
  const propagated = traceHeaders();
  if (headers.has("traceparent") || headers.has("tracestate")) {
    delete propagated.traceparent;
    delete propagated.tracestate;
  }
  for (const [name, value] of Object.entries(propagated)) if (!headers.has(name)) headers.set(name, value);
  return await fetch(input, { ...init, headers });
}
