/** Keeps requests out of a region whose edges have just fallen silent, until the upstream itself shows that it is alive. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { holdLeftMs } from "./budgets.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** A shorter silence may be a lost packet, which must not move a session to another region. */
const avoidAfterMs: SpanMs = 1000;

export function checkSilence(
  { context, plan, request }: ExchangeScope,
  upstream: Upstream,
  arrivedAt: InstantMs,
): "send" | "hold" | "avoid" {
  const since = context.paths.silentSince(upstream.region);
  if (since === undefined || upstream.liveness.since(since) === "answers") return "send";
  upstream.liveness.probe(plan.route.rules.tryTimeoutMs);
  context.writers.suspect(plan.route.dataStores);
  if (since + avoidAfterMs <= monotonicNow()) return "avoid";
  return request.safe || holdLeftMs(plan, arrivedAt) <= avoidAfterMs ? "send" : "hold";
}
