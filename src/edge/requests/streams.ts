/** How long the instance behind a stream may be silent before the stream is closed (STREAM-1). */
import type { Socket } from "node:net";
import type { SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** A snapshot freezes a host for up to 3 s. */
const silenceMinMs: SpanMs = 6000;

type Scope = Pick<ExchangeScope, "context" | "plan">;

/** While a primary is missing or changing, all workers of a healthy instance may be waiting for it. */
export function silenceLimitMs({ context, plan }: Scope): SpanMs {
  const { dataStores, rules, traffic } = plan.route;
  const isChanging = dataStores.some((name) => plan.table.stores[name]?.changing);
  if (isChanging || context.outages.hadOutageSince(dataStores, monotonicNow()))
    return Number.POSITIVE_INFINITY;
  return Math.max(silenceMinMs, 2 * rules.tryTimeoutMs, 2 * (traffic?.checks?.timeoutMs ?? 0));
}

/** `socket`: to the instance. Closing it closes the client's side too. */
export function watchWebSocket({ context, plan }: Scope, { streams }: Upstream, socket: Socket): void {
  if (socket.destroyed) return;
  let bytesRead = socket.bytesRead;
  const stream = {
    isActive() {
      const before = bytesRead;
      bytesRead = socket.bytesRead;
      return before < bytesRead || socket.isPaused();
    },
    limitMs: () => silenceLimitMs({ context, plan }),
    close: () => void socket.destroy(),
  };
  streams.add(stream);
  socket.once("close", () => streams.delete(stream));
}
