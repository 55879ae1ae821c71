/** Posts JSON to an external service, and describes any failure in one sentence. */
import { whyNotReached } from "./certificate-authorities.ts";
import { outboundRouteTo } from "./outbound.ts";
import { retryAfterMsIn } from "./retry-after.ts";
import { request } from "./undici.ts";

export type PostOutcome = { readonly kind: "sent" } | { readonly kind: "failed"; readonly because: string };

const within = (signal: AbortSignal) => AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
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
  let by = "";
  try {
    const way = outboundRouteTo(url);
    by = way.by;
    const answer = await request(way.url, {
      method: "POST",
      body,
      headers: { "content-type": "application/json", ...way.headers, ...headers },
      signal: within(signal),
      dispatcher: way.dispatcher,
    });
    const text = await answer.body.text();
    if (answer.statusCode < 300) return { kind: "sent" };
    const { location } = answer.headers;
    const said =
      typeof location === "string" && URL.canParse(location, way.url)
        ? `it redirects to ${new URL(location, way.url).origin}, and notifications do not follow redirects: configure that address`
        : text.replace(/\s+/g, " ").trim().slice(0, 200);
    const refusal = `${hostOf(url)}${by} answered ${answer.statusCode}${said && `: ${said}`}`;
    const pauseMs = Math.min(pauseMaxMs, retryAfterMsIn(String(answer.headers["retry-after"]), Date.now()));
    if (pauseMs === 0 || ![429, 503].includes(answer.statusCode)) return { kind: "failed", because: refusal };
    const because = `${refusal}; it asked for a pause with Retry-After`;
    pauses.set(url, { until: performance.now() + pauseMs, because });
    return { kind: "failed", because };
  } catch (error) {
    const reason =
      (error as Error).name === "TimeoutError" ? "no answer in time" : whyNotReached(error as Error);
    return { kind: "failed", because: `${hostOf(url)}${by}: ${reason}` };
  }
}

/** Messages name only the host, because the rest of a URL is often secret. */
function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).host : "the address is not a URL";
}
