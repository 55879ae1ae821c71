/**
 * Tells requests that wait on purpose, as long polls do, from those that wait in a queue, or for a service that hangs.
 *
 * - PACE-1. A queue moves in order. So a request that has waited for long is in none if a much later one was answered before it, or if
 *   a whole crowd of its kind waits at a service that lives, and none was answered since it came.
 * - PACE-2. If most requests of a kind wait on purpose, all of them take no place from the beginning. Otherwise those of a thousand clients
 *   that come back together would fill a service that does nothing for them.
 * - PACE-3. A service that has always answered at once, and now answers nobody, hangs.
 * - PACE-4. A crowd may also wait for a service that has just started, or for slow work. It shows when their answers come: one after the
 *   other, in order. Then they take places again, since a service gets more and more to do that has no limit.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

/** Overtaken by less is no sign: workers that run side by side do not end in order. Answers to one event take less. */
const marginMs: SpanMs = 500;
/** Most long polls without news last longer. Few clients wait in a queue for as long. */
const longMs: SpanMs = 10_000;
/** Of each new answer in the shares. Higher: the newest answers decide; lower: a new habit is noticed late. */
const newestWeight = 0.1;
/** Requests of one kind. Fewer take up little of the 64 places that an upstream has at first, and say little. */
const concurrentMin = 8;
/** Answers after which a habit is known, and the largest share of others in it. */
const samplesMin = 100;
const slowShareMax = 0.1;

export interface TrackedResponse {
  /** When the upstream had the whole request, and when it answered. */
  readonly since: InstantMs;
  readonly now: InstantMs;
  /** It took longer than until the first look. */
  readonly isSlow: boolean;
  /** It took no place at the end. */
  readonly isPassive: boolean;
}

/** What is known of one kind of request, or of all, at one upstream. It is changed in place, since every answer counts. */
export class ResponseTracker {
  /** Requests without an answer. */
  inFlight = 0;
  #responses = 0;
  /** When one was last answered, and when the latest of those that were answered had come. */
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #latestSince: InstantMs = Number.NEGATIVE_INFINITY;
  /** The last pause between answers: when it began and ended. */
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
    // One event may answer all that came since the last one (PACE-4).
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
   * Asked of a request of this kind that came at `since` and has waited for long (PACE-1). `all`: requests of every kind; `isAlive`: the
   * upstream has answered something else meanwhile.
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

  /**
   * Whether none of `working` requests, which do not wait on purpose, was answered since `then`, against all habit (PACE-3). Once it was
   * so, the next answer ends it.
   */
  isStuck(then: InstantMs, working: number): boolean {
    this.#hangs ||= this.#isQuick && concurrentMin <= working && this.#respondedAt < then;
    return this.#hangs;
  }

  get #isQuick(): boolean {
    return samplesMin <= this.#responses && this.#slow <= slowShareMax;
  }

  /** Whether a much later one was answered. */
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
