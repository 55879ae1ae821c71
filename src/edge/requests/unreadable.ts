/** Logs which service sends malformed HTTP responses, and what is wrong with them. */
import { monotonicNow } from "../../host/monotonic.ts";
import { announce } from "../telemetry/own-log.ts";
import type { Upstream } from "../upstreams/upstream.ts";

/** Rate limit per upstream, because a service that sends one malformed response sends many. */
const complainEveryMs = 60_000;

const complainedAt = new WeakMap<Upstream, number>();

export function complainOf(upstream: Upstream, service: string, because: string): void {
  const now = monotonicNow();
  if (now < (complainedAt.get(upstream) ?? Number.NEGATIVE_INFINITY) + complainEveryMs) return;
  complainedAt.set(upstream, now);
  const { region, url } = upstream;
  announce({ event: "answer-unreadable", service, region, url, because });
}
