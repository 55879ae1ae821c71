/** Reads the `Retry-After` header of a response (RFC 9110, 10.2.3). */
import type { SpanMs, WallMs } from "../../core/model/time.ts";

/** Accepts seconds or a date. Returns 0 if the value is missing, invalid or in the past. */
export function retryAfterMsIn(text: string, now: WallMs): SpanMs {
  const ms = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - now;
  return Number.isFinite(ms) ? Math.max(0, ms) : 0;
}
