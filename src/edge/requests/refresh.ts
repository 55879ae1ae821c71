/**
 * Revalidates a cached response in the background while the client gets the stale one (RFC 5861 section 3). One refresh runs
 * at a time, and only if the target has capacity for sheddable requests.
 */
import type { CacheRequest, Revalidation } from "../cache/response-cache.ts";
import type { AttemptListener } from "../upstreams/attempt.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { ExchangeScope } from "./exchange-context.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import { Try } from "./try.ts";

export function refresh(
  { context, backend, level }: ExchangeScope,
  picker: TargetPicker,
  outgoing: OutgoingRequest,
  cacheRequest: CacheRequest,
  { entry, conditions }: Revalidation,
): void {
  const { cache } = context;
  const upstream = picker.choose([], null);
  if (!upstream?.hasCapacity("sheddable") || !cache.beginRefresh(entry)) return;
  const { staleMaxMs, tryTimeoutMs } = backend.route.rules;
  const finish = (dropped: boolean): void => {
    current.recordLatency(dropped);
    current.release();
    cache.endRefresh(entry);
  };
  const listener: AttemptListener = {
    shouldDiscard: () => false,
    timedOut: () => {
      const decision = current.checkProgress({ mayRetry: true, hasOtherTarget: true, isPrimaryLost: false });
      return "forMs" in decision ? decision.forMs : current.timeoutOutcome;
    },
    ended: () => finish(true),
    complete(_attempt, head, body) {
      finish(false);
      if (head.status === 304) cache.storeRevalidated(entry, cacheRequest, head.headers, staleMaxMs);
      else cache.store(cacheRequest, { ...head, body }, upstream.region, staleMaxMs);
    },
    // A streamed response is not collected here, so the next client's request fetches it.
    head(attempt, head) {
      finish(false);
      cache.supersede(cacheRequest, head.status);
      attempt.abandon();
    },
    chunk: () => true,
    finished: () => undefined,
    truncated: () => undefined,
  };
  const sent = outgoing.forRegion(upstream.region, { backend, level: level.current, isFirst: true });
  const headers = [...sent.headers, ...conditions];
  const request = { method: "GET", path: cacheRequest.path, headers, body: null, bodyLength: null };
  const kind = { isRetry: false, isWrite: false };
  const current = new Try(backend, upstream, request, tryTimeoutMs, listener, context, kind);
  current.start();
}
