/** Posts JSON to an external service, and describes any failure in one sentence. */

import { whyNotReached } from "./certificate-authorities.ts";
import { outboundRouteTo } from "./outbound.ts";
import { retryAfterMsIn } from "./retry-after.ts";
import { request } from "./undici.ts";

export type PostOutcome = { readonly kind: "sent" } | { readonly kind: "failed"; readonly because: string };

const withTimeout = (signal: AbortSignal) => AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
const timeoutMs = 10_000;
/** A mistaken `Retry-After` must not silence alerts for a day. */
const pauseMaxMs = 3_600_000;

/** URL -> until when, on the monotonic clock, its receiver has asked for no requests. The topology bounds the URLs. */
const pauses = new Map<string, { readonly until: number; readonly because: string }>();

/** After a 429 or 503 with `Retry-After`, calls for that URL fail without a request until the time has passed. */
export async function post(
  url: string,
  body: string,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<PostOutcome> {
  const paused = pauses.get(url);
  if (paused && performance.now() < paused.until) return { kind: "failed", because: paused.because };
  pauses.delete(url);
  let viaProxy = "";
  try {
    const route = outboundRouteTo(url);
    viaProxy = route.by;
    const response = await request(route.url, {
      method: "POST",
      body,
      headers: { "content-type": "application/json", ...route.headers, ...headers },
      signal: withTimeout(signal),
      dispatcher: route.dispatcher,
    });
    const text = await response.body.text();
    if (response.statusCode < 300) return { kind: "sent" };
    const { location } = response.headers;
    const detail =
      typeof location === "string" && URL.canParse(location, route.url)
        ? `it redirects to ${new URL(location, route.url).origin}, and notifications do not follow redirects: configure that address`
        : text.replace(/\s+/g, " ").trim().slice(0, 200);
    const refusal = `${hostOf(url)}${viaProxy} answered ${response.statusCode}${detail && `: ${detail}`}`;
    const pauseMs = Math.min(pauseMaxMs, retryAfterMsIn(String(response.headers["retry-after"]), Date.now()));
    if (pauseMs === 0 || ![429, 503].includes(response.statusCode))
      return { kind: "failed", because: refusal };
    const because = `${refusal}; it asked for a pause with Retry-After`;
    pauses.set(url, { until: performance.now() + pauseMs, because });
    return { kind: "failed", because };
  } catch (error) {
    const reason =
      (error as Error).name === "TimeoutError" ? "no answer in time" : whyNotReached(error as Error);
    return { kind: "failed", because: `${hostOf(url)}${viaProxy}: ${reason}` };
  }
}

/** Messages name only the host, because the rest of a URL is often secret. */
function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).host : "the address is not a URL";
}
