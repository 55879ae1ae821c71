/**
 * The queue of held requests. Each service's rules limit its length, and a new table or a recovered primary wakes all
 * waiters.
 * Waiters with a higher priority wake first, and displace those with a lower priority if the queue is full.
 */
import type { Priority } from "../../core/model/traffic/degradation.ts";
import { type Part, partOf, whole } from "../../core/traffic/part.ts";
import type { Metrics } from "../telemetry/metrics.ts";

export interface Waiting {
  /** Leaves the queue; no callback is called. */
  leave(): void;
}

interface Waiter {
  readonly timer: NodeJS.Timeout;
  readonly onward: () => void;
  readonly displaced: () => void;
}

type Row = Map<object, Waiter>;

export class HoldQueue {
  /** Each row is ordered by arrival, the longest wait first. */
  readonly #rows: Readonly<Record<Priority, Row>> = {
    critical: new Map(),
    standard: new Map(),
    sheddable: new Map(),
  };

  readonly #part: Part;

  constructor(metrics: Metrics, part: Part = whole) {
    this.#part = part;
    metrics.gauge("holdfast_edge_held", {}, () => this.held);
  }

  /** This worker's share of the edge's queue slots for a service. */
  placesOf(holdMaxCount: number): number {
    return partOf(holdMaxCount, this.#part);
  }

  get held(): number {
    const { critical, standard, sheddable } = this.#rows;
    return critical.size + standard.size + sheddable.size;
  }

  /** Calls `onward` once, after `pauseMs` or when woken. Calls `displaced` instead if a higher priority takes the slot. */
  wait(priority: Priority, pauseMs: number, onward: () => void, displaced: () => void): Waiting {
    const row = this.#rows[priority];
    const key = {};
    const timer = setTimeout(() => {
      row.delete(key);
      onward();
    }, pauseMs);
    row.set(key, { timer, onward, displaced });
    return {
      leave: () => {
        clearTimeout(timer);
        row.delete(key);
      },
    };
  }

  /** Frees a slot for `priority` by evicting the oldest waiter of the lowest priority below it. Returns false if there is none. */
  displaceBelow(priority: Priority): boolean {
    const { standard, sheddable } = this.#rows;
    const lower = { critical: [sheddable, standard], standard: [sheddable], sheddable: [] }[priority];
    const row = lower.find(({ size }) => size > 0);
    if (!row) return false;
    for (const waiter of take(row, 1)) waiter.displaced();
    return true;
  }

  /** Wakes `count` waiters: the highest priority first, then the longest wait. */
  wakeSome(count: number): void {
    const { critical, standard, sheddable } = this.#rows;
    const woken: Waiter[] = [];
    for (const row of [critical, standard, sheddable]) woken.push(...take(row, count - woken.length));
    for (const waiter of woken) waiter.onward();
  }

  /** Called when a new routing table arrives, and when a primary accepts writes again. */
  wakeAll(): void {
    this.wakeSome(this.held);
  }
}

/** Removes up to `count` waiters from the row and cancels their timers. */
function take(row: Row, count: number): readonly Waiter[] {
  const taken: Waiter[] = [];
  for (const [key, waiter] of row) {
    if (taken.length === count) break;
    clearTimeout(waiter.timer);
    row.delete(key);
    taken.push(waiter);
  }
  return taken;
}
