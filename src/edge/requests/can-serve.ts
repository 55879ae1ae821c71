/**
 * Checks whether this edge can serve requests now, for load balancers and anycast (`/.holdfast/servez`).
 * It probes targets and primaries actively, because an edge that is out of service has no traffic that would show their
 * recovery.
 */

import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { hasPublicPart } from "../../core/model/traffic/routes.ts";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ClientPeer } from "../clients/client-peer.ts";
import type { PrimaryOutages } from "../upstreams/primary-outages.ts";
import type { ServiceBackend, ServiceBackends } from "../upstreams/service-backend.ts";
import { isInternalPeer } from "./call-context.ts";

export type ServingStatus =
  | "ok"
  | "read-only"
  | "no-table"
  | "unknown-service"
  | "region-drained"
  | "service-off"
  | "no-target"
  | "no-primary";

/** Results are cached for this long, because any client can request the endpoint. */
const resultTtlMs: SpanMs = 500;
const checkTimeoutMs: SpanMs = 1000;
/** Limits on the services checked when the request names none, and on the targets checked per service. */
const servicesMax = 5;
const targetsMax = 3;
/** Above this number of services, checking all of them every second would cause too much load. */
const withdrawalServicesMax = 100;

export class ServingCheck {
  readonly #backends: ServiceBackends;
  readonly #outages: PrimaryOutages;
  readonly #ownRegion: string;
  readonly #results = new WeakMap<
    ServiceBackend,
    { readonly result: Promise<ServingStatus>; until: InstantMs }
  >();

  constructor(backends: ServiceBackends, outages: PrimaryOutages, ownRegion: string) {
    this.#backends = backends;
    this.#outages = outages;
    this.#ownRegion = ownRegion;
  }

  /** If `service` is null, one working service is enough, so that a service that is down everywhere does not withdraw all edges. */
  async check(service: string | null, peer: ClientPeer): Promise<ServingStatus> {
    if (!this.#backends.hasTable) return "no-table";
    const matching = [...this.#backends.all].filter(
      ({ name, route, table }) =>
        (service === null || name === service) && (hasPublicPart(route) || isInternalPeer(peer, table)),
    );
    const [first] = matching;
    if (first === undefined) return "unknown-service";
    const state = first.table.regions[this.#ownRegion] ?? "active";
    const enabled = matching.filter(({ route }) => route.mode !== "off").slice(0, servicesMax);
    if (state !== "active" && state !== "standby" && !this.#isLastResort(enabled)) return "region-drained";
    const results = await Promise.all(enabled.map((backend) => this.#resultOf(backend)));
    if (results.includes("ok")) return "ok";
    return results.includes("read-only") ? "read-only" : (results[0] ?? "service-off");
  }

  /** Whether these services all depend on drained regions, this one among them (DRAIN-1, DRAIN-5). */
  #isLastResort(backends: readonly ServiceBackend[]): boolean {
    for (const backend of backends) backend.suspectRegions();
    const dependsOnDrained = (backend: ServiceBackend) => {
      const regions = backend.liveRegionsOf(backend.picker);
      const isUndrained = (region: string) =>
        ["active", "standby"].includes(backend.table.regions[region] ?? "");
      return regions.includes(this.#ownRegion) && !regions.some(isUndrained);
    };
    return 0 < backends.length && backends.every(dependsOnDrained);
  }

  /** Like `check` for each service, but a missing primary counts at once. */
  checkAll(): Promise<readonly ServiceCheck[]> {
    const enabled = [...this.#backends.all].filter(({ route }) => route.mode !== "off");
    if (withdrawalServicesMax < enabled.length) return Promise.resolve([]);
    const checks = enabled.map(async (backend) => {
      const isOk = (await this.#resultOf(backend)) === "ok";
      const { name: service, route, requests, successes, active } = backend;
      const lacksPrimary = route.mode === "rw" && this.#outages.hasOutage(route.dataStores);
      const { staleMaxMs } = route.rules;
      const check = { service, canServe: isOk && !lacksPrimary, staleMaxMs, requests, successes, active };
      return this.#outages.isReadOnly(route.dataStores) ? { ...check, isReadOnly: true } : check;
    });
    return Promise.all(checks);
  }

  #resultOf(backend: ServiceBackend): Promise<ServingStatus> {
    const cached = this.#results.get(backend);
    if (cached && monotonicNow() < cached.until) return cached.result;
    const entry = { result: this.#checkNow(backend), until: Number.POSITIVE_INFINITY };
    this.#results.set(backend, entry);
    return entry.result.finally(() => {
      entry.until = monotonicNow() + resultTtlMs;
    });
  }

  async #checkNow({ route, picker }: ServiceBackend): Promise<ServingStatus> {
    if (route.mode === "static") return "ok";
    const stores = route.mode === "rw" ? route.dataStores : [];
    const targets = picker.ordered.slice(0, targetsMax).map(async (upstream) => {
      if (!(await upstream.passesCheck(checkTimeoutMs)))
        throw new Error(`${upstream.url} fails its health check`);
    });
    const anyTarget = Promise.any(targets).then(
      () => true,
      () => false,
    );
    const [hasTarget] = await Promise.all([anyTarget, this.#outages.probe(stores)]);
    // The edge holds requests through an ordinary failover, during which no other edge would do better.
    const hasPrimary = this.#outages.outageMs(stores) <= route.rules.holdMaxMs / 2;
    if (!hasTarget) return "no-target";
    if (this.#outages.isReadOnly(stores)) return "read-only";
    return hasPrimary ? "ok" : "no-primary";
  }
}
