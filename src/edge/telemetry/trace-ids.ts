/** Ids of traces and spans (W3C Trace Context). */
import { randomFillSync } from "node:crypto";

/** Ids for 128 requests are generated at once, because one system call per request would cost more than parsing the request. */
const idBytes = 24;
const pool = Buffer.alloc(128 * idBytes);
let at = pool.length;

/** Starts a trace for a request without one. It sets `sampled`, or services with parent-based sampling would record nothing. */
export function newTraceparent(): string {
  if (at === pool.length) {
    randomFillSync(pool);
    at = 0;
  }
  at += idBytes;
  const ids = pool.toString("hex", at - idBytes, at);
  return `00-${ids.slice(0, 32)}-${ids.slice(32)}-01`;
}
