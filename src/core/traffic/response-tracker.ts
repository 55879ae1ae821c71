/**
 * Distinguishes requests that wait on purpose, such as long polls, from those that wait in a queue or for a
 * hung service.
 *
 * - PACE-1. A queue is served in order. So a long-waiting request is not queued if a much later one got its
 *   response first, or if many of its kind wait at a live service and none has had a response since it
 *   arrived.
 * - PACE-2. If most requests of a kind wait on purpose, none of them occupies a concurrency slot, from the
 *   start. Otherwise a thousand clients that reconnect together would fill the slots of a service that does
 *   no work for them.
 * - PACE-3. A service that has always responded at once, and now responds to nothing, is hung.
 * - PACE-4. Many requests may also wait for a newly started service, or for slow work. Their responses then
 *   arrive one by one, in order. They then occupy slots again, since work piles up at a service without a
 *   limit.
 * - PACE-5. Slow work, such as a report, is overtaken too, but it occupies a worker. So while requests queue, a
 *   kind stays outside the limit only if its requests often last longer than users wait, and their clients stay.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

/**
 * Reordering within this margin is ignored, because parallel workers finish out of order. The long polls that
 * one event completes also finish within it.
 */
const marginMs: SpanMs = 500;
/** Above the common client timeout of 10 s, and below the 20 to 60 s of an idle long poll. */
export const longPollMinMs: SpanMs = 12_000;
/**
 * The weight of each new response in the shares. If higher, the newest responses dominate. If lower, a new
 * pattern is noticed late.
 */
const newestWeight = 0.1;
/** Fewer concurrent requests of one kind are inconclusive, and use few of an upstream's initial 64 slots. */
const concurrentMin = 8;
/**
 * The number of responses after which a pattern is established, and the largest share of exceptions in it.
 */
const samplesMin = 100;
const slowShareMax = 0.1;
/**
 * The mean score over about `over` requests from which a kind uses no worker (PACE-5). The first long polls to finish are the
 * shortest, so fewer than `samplesMin` responses do not show that it does.
 */
const score = { over: 16, min: 0.15, samplesMin: 8 };

export interface TrackedResponse {
  /** When the upstream had the whole request, and when it responded. */
  readonly since: InstantMs;
  readonly now: InstantMs;
  /** Whether the request was still open at the first check. */
  readonly isSlow: boolean;
  /** Whether the request occupied no concurrency slot when it finished. */
  readonly isPassive: boolean;
}

/**
 * Response statistics for one kind of request, or all kinds, at one upstream. It is mutable because every
 * response updates it.
 */
export class ResponseTracker {
  /** Requests without a response. */
  inFlight = 0;
  #responses = 0;
  /** The time of the last response, and the arrival time of the latest request that got one. */
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #latestArrivalAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last pause between responses: when it began and ended. */
  #quietFrom: InstantMs = Number.NEGATIVE_INFINITY;
  #quietUntil: InstantMs = Number.NEGATIVE_INFINITY;
  /** Moving averages of the shares of slow requests and of long polls, from 0 to 1. */
  #slowShare = 0;
  #longPollShare = 0;
  #isHung = false;
  /** PACE-5. A request scores 1 if it lasts as long as an idle long poll, 0 if it responds sooner, and -1 if its client leaves sooner. */
  #score = 0;
  #scored = 0;

  record({ since, now, isSlow, isPassive }: TrackedResponse): void {
    if (this.#respondedAt + marginMs < now) {
      this.#quietFrom = this.#respondedAt;
      this.#quietUntil = now;
    }
    // One event may complete all requests that arrived since the previous one (PACE-4).
    const isEvent = this.#quietFrom < since && now <= this.#quietUntil + marginMs;
    const isInQueue = !isEvent && now - since < longPollMinMs && !this.isOvertaken(since);
    this.#isHung = false;
    this.#respondedAt = now;
    if (this.#latestArrivalAt < since) this.#latestArrivalAt = since;
    this.#responses++;
    this.#slowShare += ((isSlow ? 1 : 0) - this.#slowShare) * newestWeight;
    this.#longPollShare += ((isSlow && isPassive && !isInQueue ? 1 : 0) - this.#longPollShare) * newestWeight;
  }

  /** PACE-5. Records each request once. */
  recordWait(outcome: "lasted" | "responded" | "abandoned"): void {
    const points = Number(outcome === "lasted") - Number(outcome === "abandoned");
    this.#score += (points - this.#score) / Math.min(++this.#scored, score.over);
  }

  /** PACE-5 */
  get usesNoWorker(): boolean {
    return (
      score.min <= this.#score || (this.#scored < score.samplesMin && 0 <= this.#score && this.isLongPoll)
    );
  }

  /**
   * Called for a request of this kind that arrived at `since` and has waited a long time (PACE-1). `all`
   * tracks requests of every kind. `isAlive` says whether the upstream has responded to something else
   * meanwhile.
   */
  detectLongPoll(since: InstantMs, all: ResponseTracker, isAlive: boolean): boolean {
    if (this.isOvertaken(since)) return true;
    // Some services have a path for each of their pages, so a few requests of a kind may wait in a queue of others.
    if (this.inFlight < concurrentMin) return all.isOvertaken(since);
    if (!isAlive || since <= this.#respondedAt || this.#isQuick || all.#isHung) return false;
    this.#longPollShare = 1;
    return true;
  }

  get respondedAt(): InstantMs {
    return this.#respondedAt;
  }

  /** PACE-2. */
  get isLongPoll(): boolean {
    return 0.5 <= this.#longPollShare;
  }

  get mayBeLongPoll(): boolean {
    return this.isLongPoll || concurrentMin <= this.inFlight;
  }

  /** A few exports look like long polls too, but each of them occupies a worker. */
  get hasManyLongPolls(): boolean {
    return this.isLongPoll && concurrentMin <= this.inFlight;
  }

  /**
   * Whether a usually fast upstream has responded to none of the `working` requests, which do not wait on
   * purpose, since `cutoff` (PACE-3). Stays true until the next response.
   */
  isStuck(cutoff: InstantMs, working: number): boolean {
    this.#isHung ||= this.#isQuick && concurrentMin <= working && this.#respondedAt < cutoff;
    return this.#isHung;
  }

  get #isQuick(): boolean {
    return samplesMin <= this.#responses && this.#slowShare <= slowShareMax;
  }

  /** Whether a much later request got a response. */
  isOvertaken(since: InstantMs): boolean {
    return since + marginMs < this.#latestArrivalAt;
  }
}

/** Method and path, without what differs from one request to the next: the query, and segments with a digit. */
export function requestKindOf(method: string, path: string): string {
  if (!hasVariablePart.test(path)) return `${method} ${path}`;
  const end = path.indexOf("?");
  return `${method} ${(end < 0 ? path : path.slice(0, end)).replaceAll(variableSegment, "*")}`;
}

const hasVariablePart = /[?\d]/;
const variableSegment = /[^/]*\d[^/]*/g;
