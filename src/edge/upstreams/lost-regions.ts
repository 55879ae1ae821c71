/**
 * Finds the regions of a service that are lost, for the orders that assume them. An edge decides this itself, because without
 * a primary or a majority of regions there is no new routing table.
 *
 * DRAIN-5. While all undrained regions of a service are lost, an edge uses the drained ones. While all regions of a `divert`
 *   are lost, its class is served as usual.
 * DRAIN-6. A region is lost once it has failed its health checks for `lostAfterMs`, and either accepts no connection, or another
 *   region passes. Checks that fail everywhere, as during a failover, therefore lift no drain.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Upstream } from "./upstream.ts";

/** Outlasts a quick restart of a service, and leaves held requests most of their 10 s. */
const lostAfterMs: SpanMs = 3000;
const checkEveryMs: SpanMs = 500;
const checkTimeoutMs: SpanMs = 1000;
const checkedPerRegion = 3;

interface WatchedService {
  /** The drained upstreams too, while `lost` is not null. Empty if no order depends on the result. */
  upstreams(): readonly Upstream[];
  isDrained(region: RegionName): boolean;
  onChange(): void;
}

export class LostRegions {
  readonly #service: WatchedService;
  #isWatching = false;
  /** Null while no undrained region fails its checks. */
  lost: readonly RegionName[] | null = null;

  constructor(service: WatchedService) {
    this.#service = service;
  }

  /** Starts health checks, which continue until every undrained region passes. */
  suspect(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    void this.#watch().finally(() => {
      this.#isWatching = false;
    });
  }

  async #watch(): Promise<void> {
    let failingSince = new Map<RegionName, InstantMs>();
    do {
      const startedAt = monotonicNow();
      const results = await this.#checkRegions();
      const isAnyHealthy = results.some(({ passes }) => passes);
      const failing = results.filter(({ region, passes }) => !passes && !this.#service.isDrained(region));
      failingSince = new Map(failing.map(({ region }) => [region, failingSince.get(region) ?? startedAt]));
      const lost = failing.filter(
        ({ region, isUnreachable }) =>
          this.lost?.includes(region) ||
          ((isUnreachable || isAnyHealthy) &&
            (failingSince.get(region) ?? startedAt) + lostAfterMs <= monotonicNow()),
      );
      this.#set(failing.length === 0 ? null : lost.map(({ region }) => region));
      await sleep(checkEveryMs, undefined, { ref: false });
    } while (0 < failingSince.size);
  }

  #checkRegions() {
    const regions = [...Map.groupBy(this.#service.upstreams(), ({ region }) => region)];
    return Promise.all(
      regions.map(async ([region, upstreams]) => {
        const best = upstreams
          .toSorted((a, b) => Number(a.isEjected) - Number(b.isEjected))
          .slice(0, checkedPerRegion);
        const results = await Promise.all(best.map((upstream) => upstream.check(checkTimeoutMs)));
        return {
          region,
          passes: results.includes("passed"),
          isUnreachable: results.every((result) => result === "unreachable"),
        };
      }),
    );
  }

  #set(lost: readonly RegionName[] | null): void {
    if (lost?.join() === this.lost?.join()) return;
    this.lost = lost;
    this.#service.onChange();
  }
}
