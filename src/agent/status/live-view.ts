/** Streams the status to all listeners: at once after a change, and otherwise once a second. */
import type { StatusView } from "../../core/model/status.ts";
import type { Clock } from "../../ports/clock.ts";
import { sleep } from "../../runtime/waiting.ts";

/** From an event of the machine to the screen: this, and the network. */
const pollEveryMs = 100;
const publishEveryMs = 1000;

/** These fields change constantly, so they do not count as a change. */
const ages = new Set([
  "storeSeenMsAgo",
  "leaseLeftMs",
  "unledMs",
  "beatMsAgo",
  "lagBytes",
  "position",
  "replayLagBytes",
  "replayLagMs",
  "timeToServeMs",
  "roundTripMs",
  "servedBy",
  "saidAt",
  "outcomes",
]);

/** `complete` adds the derived fields, and is called only for a status that is sent. */
export function createLiveView(
  clock: Clock,
  readStatus: () => StatusView,
  complete: (view: StatusView) => StatusView,
) {
  let round: Promise<StatusView | null> | null = null;
  let last = "";
  let publishedAt = 0;

  /** Resolves with null if there is nothing new. */
  const schedulePoll = async () => {
    await sleep(clock, pollEveryMs);
    round = null;
    const view = readStatus();
    const shown = JSON.stringify(view, (name, value: unknown) => (ages.has(name) ? undefined : value));
    if (shown === last && clock.now() - publishedAt < publishEveryMs) return null;
    last = shown;
    publishedAt = clock.now();
    return complete(view);
  };

  return {
    /** Yields the first status immediately. Ends when the signal aborts. */
    async *watch(signal: AbortSignal): AsyncIterable<StatusView> {
      if (!signal.aborted) yield complete(readStatus());
      while (!signal.aborted) {
        round ??= schedulePoll();
        const view = await round;
        if (view) yield view;
      }
    },
  };
}
