/** Propagates the current request's trace and call context to outgoing requests. */

import { isSafe } from "./call-state.ts";
import { callState, edgeFields, type IncomingFields, readerOf, requestContext } from "./context.ts";

/**
 * Returns the current request's `traceparent`, `tracestate` and `x-request-id`, and the context of a call between services.
 *
 * The trace is unchanged: the SDK records no spans, so a new parent ID would refer to nothing. Headers from
 * the service's own tracer take precedence.
 */
export function traceHeaders(): Record<string, string> {
  const context = requestContext();
  const headers: Record<string, string> = callState()?.requestHeaders ?? {};
  if (context === null) return headers;
  const { trace, requestId } = context;
  if (trace !== null) headers.traceparent = trace.traceparent;
  if (trace !== null && trace.tracestate !== null) headers.tracestate = trace.tracestate;
  if (requestId !== null) headers[edgeFields.requestId] = requestId;
  return headers;
}

/**
 * A `fetch` that propagates the trace and the call context. It keeps the caller's other headers, and adds `tracestate` only with its own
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
  const calls = callState();
  const method = init.method ?? (input instanceof Request ? input.method : "GET");
  calls?.applyTo(headers, method);
  const response = await fetch(input, { ...init, headers }).catch((error: unknown) => {
    if (!isSafe(method)) calls?.recordUnknown();
    throw error;
  });
  if (response.redirected) calls?.recordUnknown();
  recordPositions(response.headers);
  return response;
}

/** Takes the write positions from the response headers of a call that another HTTP client has made. */
export function recordPositions(headers: IncomingFields): void {
  callState()?.record(readerOf(headers));
}

/** The response headers that return the positions of this request's calls. The context middleware sets them by itself. */
export function positionHeaders(): Record<string, string> {
  return callState()?.responseHeaders ?? {};
}
