/**
 * The queue of held requests. Each service's rules limit its length, and a new table or a recovered primary wakes all
 * waiters.
 * Waiters with a higher priority wake first, and displace those with a lower priority if the queue is full.
 */
import type { Priority } from "../../core/model/traffic/degradation.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import type { Metrics } from "../telemetry/metrics.ts";

export interface HoldHandle {
  /** Removes the waiter from the queue; no callback is called. */
  cancel(): void;
}

interface Waiter {
  readonly timer: NodeJS.Timeout;
  readonly onResume: () => void;
  readonly onEvicted: () => void;
}

type Queue = Map<object, Waiter>;

export class HoldQueue {
  /** Each queue is ordered by arrival, the longest wait first. */
  readonly #queues: Readonly<Record<Priority, Queue>> = {
    critical: new Map(),
    standard: new Map(),
    sheddable: new Map(),
  };

  readonly #share: WorkerShare;

  constructor(metrics: Metrics, share: WorkerShare = fullShare) {
    this.#share = share;
    metrics.gauge("holdfast_edge_held", {}, () => this.held);
  }

  /** This worker's share of the edge's queue slots for a service. */
  slotsOf(holdMaxCount: number): number {
    return shareOfLimit(holdMaxCount, this.#share);
  }

  get held(): number {
    const { critical, standard, sheddable } = this.#queues;
    return critical.size + standard.size + sheddable.size;
  }

  /** Calls `onResume` once, after `pauseMs` or when woken. Calls `onEvicted` instead if a higher priority takes the slot. */
  wait(priority: Priority, pauseMs: number, onResume: () => void, onEvicted: () => void): HoldHandle {
    const queue = this.#queues[priority];
    const key = {};
    const timer = setTimeout(() => {
      queue.delete(key);
      onResume();
    }, pauseMs);
    queue.set(key, { timer, onResume, onEvicted });
    return {
      cancel: () => {
        clearTimeout(timer);
        queue.delete(key);
      },
    };
  }

  /** Frees a slot for `priority` by evicting the oldest waiter of the lowest priority below it. Returns false if there is none. */
  evictBelow(priority: Priority): boolean {
    const { standard, sheddable } = this.#queues;
    const lower = { critical: [sheddable, standard], standard: [sheddable], sheddable: [] }[priority];
    const queue = lower.find(({ size }) => size > 0);
    if (!queue) return false;
    for (const waiter of dequeue(queue, 1)) waiter.onEvicted();
    return true;
  }

  /** Wakes `count` waiters: the highest priority first, then the longest wait. */
  wakeSome(count: number): void {
    const { critical, standard, sheddable } = this.#queues;
    const woken: Waiter[] = [];
    for (const queue of [critical, standard, sheddable]) woken.push(...dequeue(queue, count - woken.length));
    for (const waiter of woken) waiter.onResume();
  }

  /** Called when a new routing table arrives, and when a primary accepts writes again. */
  wakeAll(): void {
    this.wakeSome(this.held);
  }
}

/** Removes up to `count` waiters from the queue and cancels their timers. */
function dequeue(queue: Queue, count: number): readonly Waiter[] {
  const removed: Waiter[] = [];
  for (const [key, waiter] of queue) {
    if (removed.length === count) break;
    clearTimeout(waiter.timer);
    queue.delete(key);
    removed.push(waiter);
  }
  return removed;
}
