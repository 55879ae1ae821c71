/**
 * Decides how many requests an edge holds, and for how long.
 *
 * - HOLD-1. Without `holdMaxCount`, the bound follows from the edge's memory and file descriptors.
 * - HOLD-2. Without `holdMax`, no request expires while the backlog of its service is moving, up to the service's response timeout.
 * - HOLD-3. A service whose instances are all down is awaited for the first seconds of a restart, and then refused at once.
 * - HOLD-4. While the primary of a required callee changes, all requests wait, so that none occupies a worker of the caller. If the
 *   change takes too long they are sent, because some may not need the callee.
 * - HOLD-5. An optional call is never held, and neither is any call that it causes.
 * - HOLD-6. A call never waits for capacity that one of its callers occupies.
 * - HOLD-7. A caller may time out before agents have found that its callee's primary hangs. So the slow error of a user's read waits
 *   for their verdict.
 */

import type { InstantMs, SpanMs } from "../model/time.ts";
import { isAdaptive, responseTimeoutOf, type ServiceRules } from "../model/traffic/rules.ts";

export interface EdgeResources {
  /** The memory of the host or container. */
  readonly memoryBytes: number;
  readonly descriptors: number;
  readonly connectionsMax: number;
}

export interface HoldCapacity {
  readonly requests: number;
  readonly bytes: number;
}

/** The memory of a held request with its connection, without its body (`npm run bench -- hold`). */
const requestBytes = 16 * 1024;
/** The host usually runs PostgreSQL too. */
const memoryShare = 1 / 8;
/** The rest is left for services that are not held, for connections to instances, and for SQL sessions. */
const connectionShare = 0.85;

/** HOLD-1 */
export function holdCapacityOf({ memoryBytes, descriptors, connectionsMax }: EdgeResources): HoldCapacity {
  const bytes = memoryShare * memoryBytes;
  const connections = connectionShare * Math.min(descriptors, connectionsMax);
  return { requests: Math.max(1, Math.floor(Math.min(connections, bytes / requestBytes))), bytes };
}

/** How many of the capacity's places a request takes. A large body takes several. */
export function placesOf({ requests, bytes }: HoldCapacity, bodyBytes: number): number {
  return Math.max(1, Math.round(((requestBytes + bodyBytes) * requests) / bytes));
}

/** A backlog counts as moving for this long after a response. It covers the logins of a pool at a new primary. */
const backlogStallMs: SpanMs = 5000;

/** HOLD-2. `movedAt`: when the backlog of the service last moved. */
export function holdEndsAt(rules: ServiceRules, arrivedAt: InstantMs, movedAt: InstantMs): InstantMs {
  const endsAt = arrivedAt + rules.holdMaxMs;
  if (!isAdaptive(rules, "holdMax")) return endsAt;
  return Math.max(endsAt, Math.min(movedAt + backlogStallMs, arrivedAt + responseTimeoutOf(rules)));
}

/** A longer wait covers slower restarts, but the callers of a dead service keep their workers occupied for as long. */
const defaultRestartMs: SpanMs = 5000;

/** HOLD-3. Counted from the failure of the service, not from the arrival of a request. */
export function restartWaitMs(rules: ServiceRules): SpanMs {
  return isAdaptive(rules, "holdMax") ? defaultRestartMs : rules.holdMaxMs;
}

/** Longer than the failover from a frozen primary, which is the slowest to detect. */
const defaultCalleeWaitMs: SpanMs = 30_000;

/** HOLD-4. Counted from the start of the change. */
export function calleeWaitMs(rules: ServiceRules): SpanMs {
  return Math.max(rules.holdMaxMs, isAdaptive(rules, "holdMax") ? defaultCalleeWaitMs : 0);
}

/** Few timeouts are shorter, and a quick error has another cause. */
const slowErrorMs: SpanMs = 900;
/** With the default lease, edges know of a hung primary by then. */
const hangKnownAfterMs: SpanMs = 7000;

/** HOLD-7. How much longer an error waits that took `elapsedMs`. */
export function verdictWaitMs(elapsedMs: SpanMs): SpanMs {
  return elapsedMs < slowErrorMs ? 0 : Math.max(0, hangKnownAfterMs - elapsedMs);
}

/** The pause before a resend that no event announces: 5, 10, 20, ... milliseconds, up to half a second. */
export function resendPauseMs(pauses: number): SpanMs {
  return Math.min(500, 5 * 2 ** pauses);
}

/** With a third of its capacity to spare, a service needs this long to catch up on a pause of 10 s, also at other edges. */
const afterFailoverMs: SpanMs = 30_000;
/** A queue that lasts longer is ordinary overload. */
const releaseMaxMs: SpanMs = 300_000;

/** The time in which a service works off the requests that waited for it. */
export class Release {
  #beganAt = Number.NEGATIVE_INFINITY;
  #endsAt = Number.NEGATIVE_INFINITY;
  /** When the release began, or a held request last succeeded. */
  movedAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** `recovery`: the same primary, or the service itself, is back. */
  begin(cause: "new-primary" | "recovery", now: InstantMs): void {
    this.#beganAt = this.movedAt = now;
    this.#endsAt = Math.max(this.#endsAt, now + (cause === "new-primary" ? afterFailoverMs : backlogStallMs));
  }

  heldRequestSucceeded(now: InstantMs): void {
    if (!this.isRunning(now)) return;
    this.movedAt = now;
    this.#endsAt = Math.max(this.#endsAt, Math.min(now + backlogStallMs, this.#beganAt + releaseMaxMs));
  }

  isRunning(now: InstantMs): boolean {
    return now < this.#endsAt;
  }
}
