/** Logs which service sends malformed HTTP responses, and what is wrong with them. */
import { monotonicNow } from "../../host/monotonic.ts";
import { logEvent } from "../telemetry/process-log.ts";
import type { Upstream } from "../upstreams/upstream.ts";

/** Rate limit per upstream, because a service that sends one malformed response sends many. */
const logEveryMs = 60_000;

const loggedAt = new WeakMap<Upstream, number>();

export function logMalformedResponse(upstream: Upstream, service: string, because: string): void {
  const now = monotonicNow();
  if (now < (loggedAt.get(upstream) ?? Number.NEGATIVE_INFINITY) + logEveryMs) return;
  loggedAt.set(upstream, now);
  const { region, url } = upstream;
  logEvent({ event: "answer-unreadable", service, region, url, because });
}
