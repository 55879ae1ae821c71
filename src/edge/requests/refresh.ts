/**
 * Revalidates a cached response in the background while the client gets the stale one (RFC 5861 section 3). One refresh runs
 * at a time, and only if the target has capacity for sheddable requests.
 */
import type { AskedFor, Conditions } from "../cache/stale-store.ts";
import type { AttemptListener } from "../upstreams/attempt.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { ExchangeScope } from "./exchange-world.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import { Try } from "./try.ts";

export function refresh(
  { world, plan, level }: ExchangeScope,
  picker: TargetPicker,
  outgoing: OutgoingRequest,
  asked: AskedFor,
  { kept, conditions }: Conditions,
): void {
  const { stale: store, holdQueue } = world;
  const upstream = picker.choose([], null);
  if (!upstream?.hasRoom("sheddable") || !store.beginRefresh(kept)) return;
  const { staleMaxMs, tryTimeoutMs } = plan.route.rules;
  const over = (dropped: boolean): void => {
    one.learn(dropped);
    one.settle();
    store.endRefresh(kept);
  };
  const listener: AttemptListener = {
    refuses: () => false,
    late: () => {
      const patience = one.look({ mayRepeat: true, isElsewhere: true, isWriterGone: false });
      return "forMs" in patience ? patience.forMs : one.silence;
    },
    ended: () => over(true),
    whole(_attempt, head, body) {
      over(head.status === 503);
      if (head.status === 304) store.validated(kept, asked, head.headers, staleMaxMs);
      else store.keep(asked, { ...head, body }, upstream.region, staleMaxMs);
    },
    // The response is too long for the cache.
    head(attempt) {
      over(false);
      attempt.abandon();
    },
    chunk: () => true,
    finished: () => undefined,
    broken: () => undefined,
  };
  const sent = outgoing.to(upstream.region, { plan, stand: level.stand, isFirst: true });
  const headers = [...sent.headers, ...conditions];
  const request = { method: "GET", path: asked.path, headers, body: null, bodyLength: null };
  const kind = { isRepeat: false, isWrite: false };
  const one = new Try(plan, upstream, request, tryTimeoutMs, listener, holdQueue, kind);
  one.start();
}
