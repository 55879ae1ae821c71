/**
 * The held requests of one service. Requests that wait for the same thing form a lane, in which only the first is ever examined: the
 * cost of an event does not depend on the length of the queue.
 *
 * - QUEUE-1. Requests leave by priority, and then by arrival. A request that is held again keeps its position. Under overload the
 *   newest leaves first (OVERLOAD-4).
 */
import type { InstantMs } from "../../core/model/time.ts";
import type { Priority } from "../../core/model/traffic/degradation.ts";

export interface Waiter {
  readonly priority: Priority;
  readonly arrivedAt: InstantMs;
  /** Its part of the edge's capacity. */
  readonly places: number;
  /** Requests with the same lane are refused or admitted alike. Null if the request only waits for its own timer. */
  readonly lane: string | null;
  /** Whether examining the request takes I/O, so that only one of its lane leaves at a time. */
  readonly isPaced: boolean;
  readonly isNewestFirst?: boolean;
  /** Removes the request from the queue and examines it, which may add it again. */
  resume(): void;
  /** Removes the request from the queue, to free its place. */
  evict(because: string): void;
}

const ranks: Readonly<Record<Priority, number>> = { critical: 0, standard: 1, sheddable: 2 };

export function outranks(a: Waiter, b: Waiter): boolean {
  return ranks[a.priority] < ranks[b.priority];
}

function isAhead(a: Waiter, b: Waiter): boolean {
  if (a.priority !== b.priority) return outranks(a, b);
  if (a.isNewestFirst && b.isNewestFirst) return b.arrivedAt < a.arrivedAt;
  return a.isNewestFirst === true || (!b.isNewestFirst && a.arrivedAt < b.arrivedAt);
}

export class HoldQueue {
  /** Each lane is sorted, and none is empty. */
  readonly #lanes = new Map<string | null, Waiter[]>();
  size = 0;
  places = 0;

  add(waiter: Waiter): void {
    const lane = this.#lanes.get(waiter.lane);
    if (lane === undefined) this.#lanes.set(waiter.lane, [waiter]);
    else lane.splice(positionIn(lane, waiter), 0, waiter);
    this.size++;
    this.places += waiter.places;
  }

  /** The waiter must be in the queue, with the lane that it had when it was added. */
  remove(waiter: Waiter): void {
    const lane = this.#lanes.get(waiter.lane) as Waiter[];
    lane.splice(lane.indexOf(waiter, positionIn(lane, waiter)), 1);
    if (lane.length === 0) this.#lanes.delete(waiter.lane);
    this.size--;
    this.places -= waiter.places;
  }

  /** The request that would leave last. */
  get last(): Waiter | undefined {
    let last: Waiter | undefined;
    for (const lane of this.#lanes.values()) {
      const candidate = lane.at(-1) as Waiter;
      if (last === undefined || isAhead(last, candidate)) last = candidate;
    }
    return last;
  }

  /** Resumes requests until the first of every lane has to wait. Returns false if it stopped after `countMax` of them. */
  release(countMax: number): boolean {
    const blocked = new Set<string | null>([null]);
    for (let count = 0; count < countMax + blocked.size; count++) {
      const first = this.#firstOutside(blocked);
      if (first === undefined) return true;
      const { lane, isPaced } = first;
      first.resume();
      if (isPaced || this.#lanes.get(lane)?.[0] === first) blocked.add(lane);
    }
    return false;
  }

  #firstOutside(blocked: ReadonlySet<string | null>): Waiter | undefined {
    let first: Waiter | undefined;
    for (const [name, [candidate]] of this.#lanes)
      if (candidate && !blocked.has(name) && (first === undefined || isAhead(candidate, first)))
        first = candidate;
    return first;
  }
}

/** The number of waiters that are ahead of this one. */
function positionIn(lane: readonly Waiter[], waiter: Waiter): number {
  let [low, high] = [0, lane.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isAhead(lane[middle] as Waiter, waiter)) low = middle + 1;
    else high = middle;
  }
  return low;
}
