/** How long the instance behind a stream may be unresponsive before the stream is closed (STREAM-1). */
import type { Socket } from "node:net";
import type { SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** Twice the 3 s for which a VM snapshot can freeze a host. */
const livenessTimeoutMinMs: SpanMs = 6000;

type Scope = Pick<ExchangeScope, "context" | "backend">;

/** There is no limit while a primary is missing or changing, because all workers of a healthy instance may be waiting for it. */
export function livenessTimeoutMs({ context, backend }: Scope): SpanMs {
  const { rules, traffic } = backend.route;
  const dataStores = backend.neededStores;
  const isChanging = dataStores.some((name) => backend.table.stores[name]?.changing);
  if (isChanging || context.outages.hadOutageSince(dataStores, monotonicNow()))
    return Number.POSITIVE_INFINITY;
  return Math.max(livenessTimeoutMinMs, 2 * rules.tryTimeoutMs, 2 * (traffic?.checks?.timeoutMs ?? 0));
}

/** Closes a WebSocket's upstream `socket` if its instance stops responding. That closes the client's side too. */
export function watchWebSocket({ context, backend }: Scope, { streams }: Upstream, socket: Socket): void {
  if (socket.destroyed) return;
  let bytesRead = socket.bytesRead;
  const stream = {
    isActive() {
      const before = bytesRead;
      bytesRead = socket.bytesRead;
      return before < bytesRead || socket.isPaused();
    },
    timeoutMs: () => livenessTimeoutMs({ context, backend }),
    close: () => void socket.destroy(),
  };
  streams.add(stream);
  socket.once("close", () => streams.delete(stream));
}
