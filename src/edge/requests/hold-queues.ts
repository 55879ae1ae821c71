/**
 * The hold queues of one process: their bounds, and the events that wake them.
 *
 * - QUEUE-2. A service with `holdMaxCount` has that many places of its own. The others share the edge's capacity (HOLD-1). Each may
 *   use what is free, but when nothing is, the longest queue gives way. So every service can always get an equal share.
 * - QUEUE-3. Within a service, a higher priority displaces a lower one.
 */
import type { SpanMs } from "../../core/model/time.ts";
import { isAdaptive } from "../../core/model/traffic/rules.ts";
import type { HoldCapacity } from "../../core/traffic/hold.ts";
import { fullShare, shareOfLimit, type WorkerShare } from "../../core/traffic/worker-share.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { HoldQueue, outranks, type Waiter } from "./hold-queue.ts";

/** Some reasons end with time alone, such as a spent retry budget. One timer covers them for all queues. */
const reviewEveryMs: SpanMs = 50;
/** After this many requests a release yields, so that the first ones are sent while the others are examined. */
const releaseBatch = 256;

export class HoldQueues {
  /** This process's part. */
  readonly capacity: HoldCapacity;
  readonly #share: WorkerShare;
  readonly #queues = new Map<ServiceBackend, HoldQueue>();
  readonly #woken = new Set<HoldQueue>();
  #sharedPlaces = 0;
  #isReviewScheduled = false;
  held = 0;

  constructor(metrics: Metrics, capacity: HoldCapacity, share: WorkerShare = fullShare) {
    this.capacity = capacity;
    this.#share = share;
    metrics.gauge("holdfast_edge_held", {}, () => this.held);
    metrics.gauge("holdfast_edge_hold_capacity", {}, () => capacity.requests);
  }

  heldOf(backend: ServiceBackend): number {
    return this.#queues.get(backend)?.size ?? 0;
  }

  /** Whether half of the places that the service may use are taken, by whichever service. */
  isHalfFull(backend: ServiceBackend): boolean {
    const taken = isAdaptive(backend.route.rules, "holdMaxCount") ? this.#sharedPlaces : this.heldOf(backend);
    return this.limitOf(backend) <= 2 * taken;
  }

  /** The most requests that this process holds for the service. */
  limitOf({ route: { rules } }: ServiceBackend): number {
    return isAdaptive(rules, "holdMaxCount")
      ? this.capacity.requests
      : shareOfLimit(rules.holdMaxCount, this.#share);
  }

  /** Returns false if there is no place for the request. */
  add(backend: ServiceBackend, waiter: Waiter): boolean {
    const queue = this.#queues.get(backend) ?? new HoldQueue();
    while (this.limitOf(backend) <= queue.size) if (!displaceLower(queue, waiter)) return false;
    while (this.capacity.requests < this.#sharedPlaces + waiter.places)
      if (!this.#reclaimShare(queue.places + waiter.places) && !displaceLower(queue, waiter)) return false;
    this.#queues.set(backend, queue);
    queue.add(waiter);
    this.held++;
    this.#sharedPlaces += waiter.places;
    this.#reviewLater();
    return true;
  }

  remove(backend: ServiceBackend, waiter: Waiter): void {
    this.#queues.get(backend)?.remove(waiter);
    this.held--;
    this.#sharedPlaces -= waiter.places;
  }

  /** Called when a reason to hold the service's requests may have ended. */
  wake(backend: ServiceBackend): void {
    const queue = this.#queues.get(backend);
    if (queue !== undefined) this.#releaseSoon(queue);
  }

  wakeAll(): void {
    for (const queue of this.#queues.values()) this.#releaseSoon(queue);
  }

  /** A try of the service has freed a slot at `upstream`. Services that share the upstream take turns. */
  slotFreed(backend: ServiceBackend, upstream: Upstream): void {
    if (this.held === 0) return;
    for (const [other, queue] of this.#queues) {
      if (queue.size === 0 || !other.upstreams.includes(upstream)) continue;
      this.#queues.delete(other);
      this.#queues.set(other, queue);
      this.#releaseSoon(queue);
      break;
    }
    this.wake(backend);
  }

  /** The release is deferred, because the caller may be in the middle of another exchange. */
  #releaseSoon(queue: HoldQueue): void {
    if (this.#woken.has(queue)) return;
    this.#woken.add(queue);
    queueMicrotask(() => this.#release(queue));
  }

  #release(queue: HoldQueue): void {
    this.#woken.delete(queue);
    if (queue.release(releaseBatch)) return;
    this.#woken.add(queue);
    setImmediate(() => this.#release(queue));
  }

  /** QUEUE-2. Evicts a request from the longest queue, if that has more than `places`. */
  #reclaimShare(places: number): boolean {
    let longest: HoldQueue | undefined;
    for (const queue of this.#queues.values())
      if ((longest?.places ?? places) < queue.places) longest = queue;
    longest?.last?.evict("another service needed its share of the queue");
    return longest !== undefined;
  }

  #reviewLater(): void {
    if (this.#isReviewScheduled) return;
    this.#isReviewScheduled = true;
    setTimeout(() => {
      this.#isReviewScheduled = false;
      for (const [backend, { size }] of this.#queues) if (size === 0) this.#queues.delete(backend);
      this.wakeAll();
      if (0 < this.#queues.size) this.#reviewLater();
    }, reviewEveryMs).unref();
  }
}

/** QUEUE-3 */
function displaceLower({ last }: HoldQueue, waiter: Waiter): boolean {
  if (last === undefined || !outranks(waiter, last)) return false;
  last.evict("a more important request took its place in the queue");
  return true;
}
