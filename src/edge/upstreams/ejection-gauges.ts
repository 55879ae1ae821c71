/** The metric of ejected upstreams. It has one series for each address, which several upstreams may share. */
import type { Metrics } from "../telemetry/metrics.ts";
import type { Upstream } from "./upstream.ts";

export class EjectionGauges {
  readonly #metrics: Metrics;
  readonly #byAddress = new Map<string, Set<Upstream>>();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  add(upstream: Upstream): void {
    const { region, url } = upstream;
    const all = this.#byAddress.get(`${region} ${url}`) ?? new Set();
    this.#byAddress.set(`${region} ${url}`, all.add(upstream));
    this.#metrics.gauge("holdfast_edge_breaker_open", { region, url }, () =>
      Number([...all].some(({ isEjected }) => isEjected)),
    );
  }

  delete(upstream: Upstream): void {
    const { region, url, isInstance } = upstream;
    const all = this.#byAddress.get(`${region} ${url}`);
    if (!all?.delete(upstream) || 0 < all.size) return;
    this.#byAddress.delete(`${region} ${url}`);
    // Addresses of discovered instances seldom come back, so their series would pile up.
    if (isInstance) this.#metrics.remove("holdfast_edge_breaker_open", { region, url });
  }
}
