/**
 * Decides when the moving sessions of a listener log in. A login takes PostgreSQL about 15 ms of a core, so thousands do not fit
 * into a pause.
 *
 * - MOVEQUEUE-1. Sessions whose clients wait go first, the longest wait first, and only as many at a time as keep the primary busy.
 * - MOVEQUEUE-2. An idle session is parked: it has its state at the edge, no backend and no deadline. It moves in the background,
 *   or when its client speaks.
 * - MOVEQUEUE-3. No session's deadline passes while the sessions ahead of it are still completing their moves.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { concurrentLogins } from "../handover/pre-promotion-login.ts";

/** A nearby primary is taken to have as many cores as this host. */
const nearbyWindow = concurrentLogins;
/** A login at a distant primary spends most of its time in seven round trips. */
const distantWindow = Math.max(48, nearbyWindow);
/** A login that takes longer waits for something other than the CPU, such as a lock, and lets the next one begin. */
const turnMs: SpanMs = 1000;
const backgroundEveryMs: SpanMs = 100;
/** MOVEQUEUE-3 */
export const moveStallMs: SpanMs = 3000;
/** Longer than the preparation of a switchover. If none follows, parked sessions then return to their primary. */
const preparationMs: SpanMs = 60_000;
/** The first statements at a new primary get its CPU. */
const afterChangeMs: SpanMs = 500;

export interface QueuedMove {
  /** When the client began to wait. An attempt that fails does not cost the session its place. */
  readonly waitingSince: InstantMs;
  /** Makes the session call `admit` again. */
  takeTurn(): void;
}

export class MoveQueue {
  readonly #hasPrimary: () => boolean;
  readonly #waiting = new Set<QueuedMove>();
  readonly #parked = new Set<QueuedMove>();
  /** The attempts in progress, and when each began. */
  readonly #turns = new Map<QueuedMove, InstantMs>();
  #window = nearbyWindow;
  #movedAt = Number.NEGATIVE_INFINITY;
  #backgroundFrom: InstantMs = 0;
  #timer: NodeJS.Timeout | null = null;

  constructor(hasPrimary: () => boolean) {
    this.#hasPrimary = hasPrimary;
  }

  /** MOVEQUEUE-3 */
  get isAdvancing(): boolean {
    return monotonicNow() < this.#movedAt + moveStallMs;
  }

  /** Whether the session may begin an attempt now. If not, it is queued. */
  admit(move: QueuedMove, isUrgent: boolean): boolean {
    if (this.#turns.has(move)) return true;
    if (isUrgent) this.#parked.delete(move);
    const isFree = isUrgent && this.#waiting.size === 0 && this.#turns.size < this.#window;
    if (isFree) this.#turns.set(move, monotonicNow());
    else (isUrgent ? this.#waiting : this.#parked).add(move);
    this.#timer ??= setInterval(() => this.#tick(), backgroundEveryMs).unref();
    return isFree;
  }

  /** The session's attempt is over, or it needs none any more. */
  leave(move: QueuedMove): void {
    this.#waiting.delete(move);
    this.#parked.delete(move);
    if (this.#turns.delete(move)) queueMicrotask(() => this.#admitWaiting());
  }

  urgentMoveCompleted(): void {
    this.#movedAt = monotonicNow();
  }

  /** A login at the current primary would be wasted. */
  switchoverExpected(): void {
    this.#backgroundFrom = monotonicNow() + preparationMs;
  }

  /** There is another primary, one is expected, or the switchover was cancelled. Call it before the sessions retry. */
  primaryChanged(isNearby: boolean): void {
    this.#window = isNearby ? nearbyWindow : distantWindow;
    for (const move of [...this.#turns.keys()].slice(this.#window)) {
      this.#turns.delete(move);
      this.#waiting.add(move);
    }
    this.#backgroundFrom = monotonicNow() + afterChangeMs;
  }

  #tick(): void {
    const now = monotonicNow();
    for (const [move, since] of this.#turns) if (since + turnMs <= now) this.#turns.delete(move);
    this.#admitWaiting();
    const [next] = this.#parked;
    if (next && this.#turns.size < nearbyWindow && this.#backgroundFrom <= now && this.#hasPrimary()) {
      this.#parked.delete(next);
      this.#begin(next);
    }
    if (this.#timer === null || 0 < this.#turns.size + this.#waiting.size + this.#parked.size) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  #admitWaiting(): void {
    while (this.#turns.size < this.#window) {
      const next = longestWaiting(this.#waiting);
      if (next === undefined) return;
      this.#waiting.delete(next);
      this.#begin(next);
    }
  }

  #begin(move: QueuedMove): void {
    this.#turns.set(move, monotonicNow());
    move.takeTurn();
  }
}

export function longestWaiting<T extends Pick<QueuedMove, "waitingSince">>(
  sessions: Iterable<T>,
): T | undefined {
  let longest: T | undefined;
  for (const one of sessions)
    if (longest === undefined || one.waitingSince < longest.waitingSince) longest = one;
  return longest;
}
