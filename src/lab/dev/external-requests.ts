/** Reads other clients' requests, such as a browser's or a test suite's, from the front edge's access log. */
import { readFileSync } from "node:fs";
import { monotonicNow } from "../../host/monotonic.ts";
import { routeOf } from "./request-template.ts";
import type { Visit } from "./traffic.ts";
import { isVisitor } from "./visitor.ts";

interface AccessLogEntry {
  readonly time: string;
  readonly client: string;
  readonly method: string | null;
  readonly path: string | null;
  readonly status: number | null;
  readonly region: string | null;
  readonly heldMs: number;
  readonly durationMs: number;
  readonly outcome: string;
  readonly code: string | null;
}

/** Returns the requests that finished after `since`, a CLOCK_MONOTONIC instant. */
export function externalRequestsSince(file: string, since: number): readonly Visit[] {
  const toMonotonic = monotonicNow() - Date.now();
  // The last line may be incomplete.
  return readFileSync(file, "utf8")
    .split("\n")
    .slice(0, -1)
    .flatMap((text): readonly Visit[] => {
      const line = JSON.parse(text) as AccessLogEntry;
      const { method, path, status, durationMs, region, heldMs, code } = line;
      const endedAt = Date.parse(line.time) + toMonotonic;
      // Aborted requests and WebSockets have no response to evaluate.
      const isIgnored = isVisitor(line.client) || ["gone", "switched"].includes(line.outcome);
      if (isIgnored || method === null || path === null || endedAt < since) return [];
      return [
        {
          route: routeOf(method, path),
          at: endedAt - durationMs,
          ms: durationMs,
          status: status ?? 0,
          failure: line.outcome === "broken" ? "its response was truncated" : "",
          region: region ?? "",
          heldMs,
          code,
          word: null,
          complaint: null,
        },
      ];
    });
}
