/** A handler's response, and the form in which it is stored and replayed. */

import { strictJsonReplacer } from "./content.ts";

/** The response that a handler returns. It is sent only after the commit. */
export interface Answer {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string | number | readonly string[] | undefined>>;
  /** Strings and bytes are sent unchanged, and other values as JSON. */
  readonly body?: unknown;
  /**
   * Whether to commit the transaction and store the response. Defaults to true, except for 5xx, 408, 425 and
   * 429, which roll back.
   */
  readonly keep?: boolean;
}

/** A serialized response, with lower-case header names and one entry per header value. */
export interface Reply {
  readonly status: number;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly body: Buffer;
}

/** Hop-by-hop headers, and headers that are generated for each response. */
const unstoredHeaders: ReadonlySet<string> = new Set([
  "connection",
  "content-length",
  "date",
  "keep-alive",
  "proxy-authenticate",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
]);

export function replyOf(answer: Answer): Reply {
  if (typeof answer !== "object" || answer === null)
    throw new TypeError("the handler returned no response: return { status, headers, body }");
  const { status, body } = answer;
  if (!Number.isInteger(status) || status < 200 || 599 < status)
    throw new RangeError(`the handler returned status ${status}: it must be 200 to 599`);
  const headers: [string, string][] = [];
  for (const [name, value] of Object.entries(answer.headers ?? {}))
    for (const one of [value].flat()) if (one !== undefined) headers.push([name.toLowerCase(), String(one)]);
  const storedHeaders = headers.filter(([name]) => !unstoredHeaders.has(name));
  if (body === undefined || body === null || status === 204 || status === 304)
    return { status, headers: storedHeaders, body: Buffer.alloc(0) };
  const hasContentType = storedHeaders.some(([name]) => name === "content-type");
  if (body instanceof Uint8Array) return { status, headers: storedHeaders, body: Buffer.from(body) };
  if (typeof body === "string") {
    if (!hasContentType) storedHeaders.push(["content-type", "text/plain; charset=utf-8"]);
    return { status, headers: storedHeaders, body: Buffer.from(body) };
  }
  if (!hasContentType) storedHeaders.push(["content-type", "application/json"]);
  return { status, headers: storedHeaders, body: Buffer.from(JSON.stringify(body, strictJsonReplacer)) };
}

/** Storing these would make every retry fail until the key expires. */
const retryableStatuses: ReadonlySet<number> = new Set([408, 425, 429]);

export function shouldStore({ keep, status }: Answer): boolean {
  return keep ?? (status < 500 && !retryableStatuses.has(status));
}

/** Adds the `Idempotency-Replayed` header. */
export function markReplayed(reply: Reply): Reply {
  const others = reply.headers.filter(([name]) => name !== "idempotency-replayed");
  return { ...reply, headers: [...others, ["idempotency-replayed", "true"]] };
}
