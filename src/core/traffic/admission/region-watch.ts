/**
 * Watches the instances of a service in one region together. With many edges and instances, an edge has so few requests at each
 * instance that a queue there would stay unproven for a minute.
 */
import type { InstantMs } from "../../model/time.ts";
import { type QueueVerdict, QueueWatch } from "./queue-watch.ts";

interface Instance {
  readonly workload: number;
  readonly concurrency: {
    readonly calmLoad: number;
    follow(verdict: QueueVerdict, load: number, now: InstantMs): void;
  };
}

export class RegionWatch {
  readonly watch = new QueueWatch();
  instances: readonly Instance[] = [];

  get calmLoad(): number {
    return this.instances.reduce((sum, { concurrency }) => sum + concurrency.calmLoad, 0);
  }

  review(hasDemandRisen: boolean, now: InstantMs): void {
    if (!this.watch.isDue(now)) return;
    const load = this.instances.reduce((sum, { workload }) => sum + workload, 0);
    const verdict = this.watch.review(load, this.calmLoad, hasDemandRisen, now);
    for (const { concurrency, workload } of this.instances) concurrency.follow(verdict, workload, now);
  }
}
