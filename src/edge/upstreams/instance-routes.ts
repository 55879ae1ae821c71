/** Expands each service's route to one target per instance, and reports when the instances change. */

import type { Target } from "../../core/model/routing.ts";
import { groupKey, type RegionalGroup } from "../../core/model/traffic/instances.ts";
import { pathUrlOf } from "../../core/traffic/distance/sites.ts";
import { type InstanceTarget, targetsOfInstances } from "../../core/traffic/endpoints/instances.ts";
import { Discovery, type DiscoveryResult } from "../../host/instances/discovery.ts";
import type { InstanceAddress } from "../../host/instances/instance-dialer.ts";
import { authorityOf, RelayClient } from "../../host/instances/relay-client.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import { logEvent } from "../telemetry/process-log.ts";
import { allTargetsOf, type LocalRoute } from "./target-picker.ts";
import type { UpstreamPaths } from "./upstream-paths.ts";

export interface InstanceOptions {
  /** The edge's certificates, for private instances of other regions. */
  readonly trust?: LiveTrust;
  /** Where the last instances are stored. */
  readonly file?: string;
  readonly paths?: UpstreamPaths;
}

export class InstanceRoutes {
  readonly #relay: RelayClient | null;
  readonly #paths: UpstreamPaths | undefined;
  readonly #discovery: Discovery;
  readonly #onChange: (services: readonly string[]) => void;
  /** Service -> its targets with instances, by `groupKey`. */
  readonly #endpoints = new Map<string, ReadonlyMap<string, Target>>();
  #mayHaveUnused = false;

  constructor(
    ownRegion: string,
    { trust, file, paths }: InstanceOptions,
    onChange: (services: readonly string[]) => void,
  ) {
    this.#relay = trust ? new RelayClient(trust) : null;
    this.#onChange = onChange;
    this.#paths = paths;
    this.#discovery = new Discovery({
      ownRegion,
      relay: this.#relay,
      ...(file !== undefined && { file }),
      onChange: (endpoint, found) => this.#changed(endpoint, found),
    });
  }

  /** Returns `route` itself if no target has instances. */
  expand(service: string, route: LocalRoute): LocalRoute {
    this.remove(service);
    const endpoints = allTargetsOf(route).filter(({ instances }) => instances !== undefined);
    if (endpoints.length === 0) return route;
    this.#endpoints.set(service, new Map(endpoints.map((endpoint) => [groupKey(endpoint), endpoint])));
    const expandAll = (targets: readonly Target[]) =>
      targets.flatMap((target) => (target.instances ? this.#instancesOf(target) : [target]));
    const { targets, drained, lost } = route;
    return { ...route, targets: expandAll(targets), ...(lost && drained && { drained: expandAll(drained) }) };
  }

  #instancesOf(target: Target): readonly InstanceTarget[] {
    const pathUrl = pathUrlOf(target);
    const instances = this.#discovery.find(target).instances ?? [];
    return targetsOfInstances(target, instances).map((instance) => ({ ...instance, pathUrl }));
  }

  remove(service: string): void {
    if (this.#endpoints.delete(service)) this.#mayHaveUnused = true;
  }

  /** Stops the lookups that no route needs any more. */
  dropUnused(): void {
    if (!this.#mayHaveUnused) return;
    this.#mayHaveUnused = false;
    this.#discovery.keepOnly([...this.#endpoints.values()].flatMap((endpoints) => [...endpoints.values()]));
  }

  /** Do not copy the result: its `tunnel` changes with the path to the region. */
  addressOf(target: InstanceTarget): InstanceTarget & InstanceAddress {
    const [relay, paths] = [this.#relay, this.#paths];
    const relayDialer = () => paths?.relayDialerFor(target.pathUrl ?? target.url);
    if (relay && this.#discovery.isRelayed(target))
      return { ...target, tunnel: () => relay.tunnel(target, target.url, relayDialer()) };
    return {
      ...target,
      get tunnel() {
        const connect = relayDialer();
        return connect && (() => connect(authorityOf(target.url)));
      },
    };
  }

  close(): Promise<void> {
    return this.#discovery.close();
  }

  #changed(endpoint: RegionalGroup, { instances, problem }: DiscoveryResult): void {
    const key = groupKey(endpoint);
    const services = [...this.#endpoints].flatMap(([service, endpoints]) =>
      endpoints.has(key) ? [service] : [],
    );
    const count = instances?.length ?? 0;
    logEvent({ event: "instances-changed", services, region: endpoint.region, instances: count, problem });
    this.#onChange(services);
  }
}
