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
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

/**
 * Being overtaken by less than this means nothing, because parallel workers do not finish in order. The
 * responses to one event take less time.
 */
const marginMs: SpanMs = 500;
/** Most long polls without news last longer. Few clients wait in a queue for as long. */
const longMs: SpanMs = 10_000;
/**
 * The weight of each new response in the shares. If higher, the newest responses dominate. If lower, a new
 * pattern is noticed late.
 */
const newestWeight = 0.1;
/**
 * Requests of one kind. Fewer take up little of the 64 slots that an upstream has at first, and say little.
 */
const concurrentMin = 8;
/**
 * The number of responses after which a pattern is established, and the largest share of exceptions in it.
 */
const samplesMin = 100;
const slowShareMax = 0.1;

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
 * What is known of one kind of request, or of all, at one upstream. It is changed in place, since every
 * response counts.
 */
export class ResponseTracker {
  /** Requests without a response. */
  inFlight = 0;
  #responses = 0;
  /** The time of the last response, and the arrival time of the latest request that got one. */
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #latestSince: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last pause between responses: when it began and ended. */
  #quietFrom: InstantMs = Number.NEGATIVE_INFINITY;
  #quietUntil: InstantMs = Number.NEGATIVE_INFINITY;
  /** Shares of those that took long, and of those that waited on purpose, 0 to 1. */
  #slow = 0;
  #waiting = 0;
  #hangs = false;

  record({ since, now, isSlow, isPassive }: TrackedResponse): void {
    if (this.#respondedAt + marginMs < now) {
      this.#quietFrom = this.#respondedAt;
      this.#quietUntil = now;
    }
    // One event may complete all requests that arrived since the previous one (PACE-4).
    const isEvent = this.#quietFrom < since && now <= this.#quietUntil + marginMs;
    const isInQueue = !isEvent && now - since < longMs && !this.isOvertaken(since);
    this.#hangs = false;
    this.#respondedAt = now;
    if (this.#latestSince < since) this.#latestSince = since;
    this.#responses++;
    this.#slow += ((isSlow ? 1 : 0) - this.#slow) * newestWeight;
    this.#waiting += ((isSlow && isPassive && !isInQueue ? 1 : 0) - this.#waiting) * newestWeight;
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
    if (!isAlive || since <= this.#respondedAt || this.#isQuick || all.#hangs) return false;
    this.#waiting = 1;
    return true;
  }

  get respondedAt(): InstantMs {
    return this.#respondedAt;
  }

  /** PACE-2. */
  get isLongPoll(): boolean {
    return 0.5 <= this.#waiting;
  }

  /** A few exports look like long polls too, but each of them occupies a worker. */
  get hasManyLongPolls(): boolean {
    return this.isLongPoll && concurrentMin <= this.inFlight;
  }

  /**
   * Whether a usually fast upstream has responded to none of the `working` requests, which do not wait on
   * purpose, since `then` (PACE-3). Stays true until the next response.
   */
  isStuck(then: InstantMs, working: number): boolean {
    this.#hangs ||= this.#isQuick && concurrentMin <= working && this.#respondedAt < then;
    return this.#hangs;
  }

  get #isQuick(): boolean {
    return samplesMin <= this.#responses && this.#slow <= slowShareMax;
  }

  /** Whether a much later request got a response. */
  isOvertaken(since: InstantMs): boolean {
    return since + marginMs < this.#latestSince;
  }
}

/** Method and path, without what differs from one request to the next: the query, and segments with a digit. */
export function requestKindOf(method: string, path: string): string {
  if (!varies.test(path)) return `${method} ${path}`;
  const end = path.indexOf("?");
  return `${method} ${(end < 0 ? path : path.slice(0, end)).replaceAll(varying, "*")}`;
}

const varies = /[?\d]/;
const varying = /[^/]*\d[^/]*/g;
