/**
 * The instances that are working on a slow request. The requests of all edges occupy the same workers, so edge processes tell each other:
 * without that, an instance that runs another edge's exports would look frozen. An instance is identified by the hash of its region and URL.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

/** A waiting request renews its report at least once a second. */
const validMs: SpanMs = 1500;
/** This many fit into the response to a link probe. */
const instancesMax = 500;

export class BusyInstances {
  readonly #reportedAt = new Map<number, InstantMs>();
  readonly #busyAt = new Map<number, InstantMs>();
  onReport: ((instance: number) => void) | null = null;

  /** Records a slow request of this edge. */
  report(instance: number, now: InstantMs): void {
    // Thousands of requests may wait at one instance.
    if (now < (this.#reportedAt.get(instance) ?? Number.NEGATIVE_INFINITY) + validMs / 4) return;
    renew(this.#reportedAt, instance, now);
    renew(this.#busyAt, instance, now);
    this.onReport?.(instance);
  }

  /** Records the reports of other processes. They are not passed on, so that none can circulate. */
  receive(instances: readonly number[], now: InstantMs): void {
    for (const instance of instances) renew(this.#busyAt, instance, now);
  }

  /** The current reports of this edge. */
  reported(now: InstantMs): number[] {
    for (const [instance, at] of this.#reportedAt) if (at + validMs < now) this.#reportedAt.delete(instance);
    return [...this.#reportedAt.keys()];
  }

  isBusy(instance: number, now: InstantMs): boolean {
    return now < this.lastBusyAt(instance) + validMs;
  }

  lastBusyAt(instance: number): InstantMs {
    return this.#busyAt.get(instance) ?? Number.NEGATIVE_INFINITY;
  }
}

function renew(times: Map<number, InstantMs>, instance: number, now: InstantMs): void {
  times.delete(instance);
  times.set(instance, now);
  if (instancesMax < times.size) times.delete(times.keys().next().value as number);
}
