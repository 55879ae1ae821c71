/**
 * Parses the head of an upstream's response strictly (RFC 9112). An ambiguous head is an error.
 *
 * If the edge and the client parsed a head differently, one response could hide another. So the edge rejects folded lines,
 * duplicate Content-Length, Content-Length with Transfer-Encoding, and codings other than `chunked`.
 */
import type { RetryHint } from "../../core/traffic/retry.ts";
import {
  fieldValuePattern,
  isServiceField,
  kindOf,
  removeConnectionFields,
  trimmedValue,
} from "./headers.ts";

export interface ParsedHead {
  readonly status: number;
  /** End-to-end fields for the client, as alternating names and values. */
  readonly headers: string[];
  /** null if there is no Content-Length. */
  readonly contentLength: number | null;
  readonly chunked: boolean;
  /** Whether the connection can be reused. */
  readonly keepAlive: boolean;
  /** How long the upstream keeps an idle connection open, in milliseconds, or null if that is unknown. */
  readonly keepAliveMs: number | null;
  readonly hint: RetryHint;
  /** The status name of a trailers-only gRPC response. `status` is then its HTTP equivalent. */
  readonly grpcStatus?: string;
}

const digits = /^\d{1,15}$/;
const statusLine = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: [^\r\n]*)?$/;
/** `text`: everything before the empty line, in latin1. Returns a string if the head is invalid: the reason. */
export function parseResponseHead(text: string): ParsedHead | string {
  let end = text.indexOf("\r\n");
  const match = statusLine.exec(end < 0 ? text : text.slice(0, end));
  if (!match) return "no HTTP/1 status line";
  const status = Number(match[2]);
  const headers: string[] = [];
  let contentLength: number | null = null;
  let chunked = false;
  let keepAlive = match[1] === "1";
  let keepAliveMs: number | null = null;
  let retryField: string | null = null;
  let hasRetryAfter = false;
  let connectionOptions: Set<string> | null = null;
  while (0 <= end) {
    const begin = end + 2;
    end = text.indexOf("\r\n", begin);
    const line = end < 0 ? text.slice(begin) : text.slice(begin, end);
    const colon = line.indexOf(":");
    const name = line.slice(0, Math.max(0, colon));
    const kind = kindOf(name);
    if (kind === null) return "a header name that is not a valid token";
    const value = trimmedValue(line, colon + 1);
    if (!fieldValuePattern.test(value)) return `control characters in the field ${name}`;
    switch (kind) {
      case "length":
        if (contentLength !== null || !digits.test(value))
          return "a duplicate or invalid Content-Length header";
        contentLength = Number(value);
        // 1xx and 204 must not have Content-Length (RFC 9110 section 8.6), and HTTP/2 clients reject them if they do.
        if (200 <= status && status !== 204) headers.push(name, value);
        break;
      case "coding":
        if (chunked) return "two Transfer-Encoding headers";
        if (value.toLowerCase() !== "chunked") return `the transfer coding ${value}`;
        chunked = true;
        break;
      case "connection": {
        const options = value.toLowerCase();
        if (options.includes("close")) keepAlive = false;
        else if (options.includes("keep-alive")) keepAlive = true;
        if (options !== "close" && options !== "keep-alive")
          connectionOptions = new Set([
            ...(connectionOptions ?? []),
            ...options.split(",").map((option) => option.trim()),
          ]);
        break;
      }
      case "keep-alive": {
        const seconds = /timeout=(\d{1,6})/.exec(value);
        if (seconds) keepAliveMs = Number(seconds[1]) * 1000;
        break;
      }
      case "retry":
        retryField = value;
        break;
      case "retry-after":
        hasRetryAfter = true;
        headers.push(name, value);
        break;
      case "strip":
        if (isServiceField(name)) headers.push(name, value);
        break;
      case "id":
      case "upgrade":
        break;
      default:
        headers.push(name, value);
    }
  }
  if (chunked && contentLength !== null) return "both Content-Length and Transfer-Encoding";
  // The declared body may follow, and would be mistaken for the next response.
  if (status === 204 && 0 < (contentLength ?? 0)) keepAlive = false;
  if (connectionOptions !== null) removeConnectionFields(headers, connectionOptions);
  const hint = retryHintOf(retryField, hasRetryAfter);
  return { status, headers, contentLength, chunked, keepAlive, keepAliveMs, hint };
}

function retryHintOf(retryField: string | null, hasRetryAfter: boolean): RetryHint {
  if (retryField === "writer-changing" || retryField === "nothing-done") return retryField;
  return hasRetryAfter ? "retry-after" : "none";
}
