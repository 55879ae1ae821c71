/**
 * What the agent streams while the page is open: its status as it changes, and what it has seen in the last
 * hour.
 */
import type { CurrentUser } from "../core/model/access/users.ts";
import { liveRegions } from "../core/model/liveness.ts";
import type { OutlookView, RecentView } from "../core/model/review/recent.ts";
import type { StatusView } from "../core/model/status.ts";
import { ApiError, cachedGet, call, fetchUser, storeToken, token } from "./api-client.ts";
import { createRedrawGroup, pause, setAgentClock } from "./components.ts";
import { reuseUnchanged } from "./memo.ts";
import { storeConsoles } from "./other-consoles.ts";

export interface Feed {
  readonly view: StatusView | null;
  /** The user as whom actions run. Null until the agent has said so. */
  readonly me: CurrentUser | null;
  /** When the agent sent `view`, by `performance.now()`. */
  readonly at: number;
  /** `view` was old when it arrived. */
  readonly isSlow: boolean;
  readonly recent: RecentView | null;
  readonly outlook: OutlookView | null;
  /** Why no updates arrive, or an empty string if they do. */
  readonly problem: string;
  /** There is no valid login. `problem` then says why, unless the user has not tried one. */
  readonly isRefused: boolean;
}

const lateMs = 3_000;

/** Nothing new has arrived for a while: what is shown is old. */
export function isLate({ at }: Feed): boolean {
  return performance.now() - at > lateMs;
}

const nothing: Feed = {
  view: null,
  me: null,
  at: 0,
  isSlow: false,
  recent: null,
  outlook: null,
  problem: "",
  isRefused: false,
};
let feed = nothing;
const [redraw, useChanges] = createRedrawGroup();

function change(part: Partial<Feed>): void {
  feed = { ...feed, ...part };
  redraw();
}

export function useFeed(): Feed {
  useChanges();
  return feed;
}

/** An agent sends an event every second. A connection that is silent for this long is closed. */
const silentMs = 5_000;
const againMs = 1_000;
const restEveryMs = 5_000;
let detailsRequestedAt = Number.NEGATIVE_INFINITY;

let connection: AbortController | null = null;

/** Also called after a token change. Closes the previous connection. */
export function connect(): void {
  connection?.abort();
  const mine = new AbortController();
  connection = mine;
  // Nothing that was shown to the previous user stays.
  change(nothing);
  detailsRequestedAt = Number.NEGATIVE_INFINITY;
  void keepListening(mine.signal);
}

/** Forgets the token and all data, and shows the login form with `problem`. */
export function disconnect(problem: string): void {
  connection?.abort();
  storeToken("");
  change({ ...nothing, isRefused: true, problem });
}

async function keepListening(signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await listen(signal);
    } catch (error) {
      if (signal.aborted) return;
      const isRefused = error instanceof ApiError && (error.status === 401 || error.status === 403);
      if (isRefused) return disconnect(token() === "" && feed.me === null ? "" : error.message);
      change({ problem: error instanceof ApiError ? error.message : "the connection to the agent was lost" });
    }
    await pause(againMs);
  }
}

/** From the agent's clock to `performance.now()`, by the status that came quickest. */
let offsetMs = Number.POSITIVE_INFINITY;

/**
 * A status was produced after it was requested and before it arrived. These bounds correct the offset when a
 * clock is set.
 */
function estimateSentAt({ saidAt }: StatusView, requestedAt: number): number {
  const now = performance.now();
  if (saidAt === undefined) return now;
  offsetMs = Math.min(Math.max(offsetMs, requestedAt - saidAt), now - saidAt);
  setAgentClock(now - offsetMs);
  return saidAt + offsetMs;
}

/** Returns when the stream has fallen behind, because a new connection skips the backlog. */
async function listen(signal: AbortSignal): Promise<void> {
  const silence = new AbortController();
  const restart = (running?: ReturnType<typeof setTimeout>) => {
    clearTimeout(running);
    return setTimeout(() => silence.abort(), silentMs);
  };
  let timer = restart();
  const untilSilent = AbortSignal.any([signal, silence.signal]);
  // The user is read for each connection, because a login in another tab replaces the session's cookie.
  const me = await fetchUser(untilSilent);
  timer = restart(timer);
  const requestedAt = performance.now();
  const response = await call("/v1/events", { signal: untilSilent });
  const reader = (response.body as ReadableStream<Uint8Array>)
    .pipeThrough(new TextDecoderStream() as ReadableWritablePair<string, Uint8Array>)
    .getReader();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) throw new ApiError(0, "the agent has closed the connection");
      timer = restart(timer);
      const events = (rest + value).split("\n\n");
      rest = events.pop() ?? "";
      const last = events.findLast((event) => /^event: status$/m.test(event));
      if (last === undefined) continue;
      const text = last
        .split("\n")
        .flatMap((line) => (line.startsWith("data: ") ? [line.slice(6)] : []))
        .join("\n");
      const before = feed.view;
      const view = reuseUnchanged(before, JSON.parse(text) as StatusView);
      const at = estimateSentAt(view, requestedAt);
      const isSlow = lateMs < performance.now() - at;
      change({ view, me, at, isSlow, problem: "", isRefused: false });
      const hasMoved = before !== null && rolesOf(before) !== rolesOf(view);
      // Fetch the rest only after the status, which it would otherwise delay.
      if (hasMoved || detailsRequestedAt + restEveryMs <= performance.now()) void fetchDetails();
      if (isSlow) return silence.abort();
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Summarizes the primaries, their successors and the live regions. Everything else follows from these. */
function rolesOf({ dataStores, regions }: StatusView): string {
  const leaders = dataStores.map(({ primary, epoch, takeover }) => [primary?.member, epoch, takeover?.text]);
  return [...leaders, ...liveRegions(regions)].join();
}

const fetchRecent = cachedGet<RecentView>("/v1/recent");
const fetchOutlook = cachedGet<OutlookView>("/v1/outlook");

async function fetchDetails(): Promise<void> {
  detailsRequestedAt = performance.now();
  try {
    const [recent, outlook] = await Promise.all([fetchRecent(), fetchOutlook()]);
    if (feed.view) storeConsoles(feed.view);
    if (recent !== feed.recent || outlook !== feed.outlook) change({ recent, outlook });
  } catch {
    // The event stream reports the error.
  }
}
