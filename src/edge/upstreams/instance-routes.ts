/** Expands each service's route to one target per instance, and reports when the instances change. */

import type { ServiceRoute, Target } from "../../core/model/routing.ts";
import { groupKey, type RegionalGroup } from "../../core/model/traffic/instances.ts";
import { pathUrlOf } from "../../core/traffic/distance/sites.ts";
import { type InstanceTarget, targetsOfInstances } from "../../core/traffic/endpoints/instances.ts";
import { Discovery, type DiscoveryResult } from "../../host/instances/discovery.ts";
import type { InstanceAddress } from "../../host/instances/instance-dialer.ts";
import { authorityOf, RelayClient } from "../../host/instances/relay-client.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import { logEvent } from "../telemetry/process-log.ts";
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
  readonly #groups = new Map<string, ReadonlyMap<string, Target>>();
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
      onChange: (group, found) => this.#changed(group, found),
    });
  }

  /** Returns `route` itself if no target has instances. */
  expand(service: string, route: ServiceRoute): ServiceRoute {
    this.forget(service);
    const groups = route.targets.filter(({ instances }) => instances !== undefined);
    if (groups.length === 0) return route;
    this.#groups.set(service, new Map(groups.map((group) => [groupKey(group), group])));
    const targets = route.targets.flatMap((target) =>
      target.instances ? this.#instancesOf(target) : [target],
    );
    return { ...route, targets };
  }

  #instancesOf(target: Target): readonly InstanceTarget[] {
    const pathUrl = pathUrlOf(target);
    const instances = this.#discovery.find(target).instances ?? [];
    return targetsOfInstances(target, instances).map((instance) => ({ ...instance, pathUrl }));
  }

  forget(service: string): void {
    if (this.#groups.delete(service)) this.#mayHaveUnused = true;
  }

  /** Stops the lookups that no route needs any more. */
  dropUnused(): void {
    if (!this.#mayHaveUnused) return;
    this.#mayHaveUnused = false;
    this.#discovery.keepOnly([...this.#groups.values()].flatMap((groups) => [...groups.values()]));
  }

  /** Do not copy the result: its `tunnel` changes with the path to the region. */
  addressOf(target: InstanceTarget): InstanceTarget & InstanceAddress {
    const [relay, paths] = [this.#relay, this.#paths];
    const detour = () => paths?.detourTo(target.pathUrl ?? target.url);
    if (relay && this.#discovery.isRelayed(target))
      return { ...target, tunnel: () => relay.tunnel(target, target.url, detour()) };
    return {
      ...target,
      get tunnel() {
        const connect = detour();
        return connect && (() => connect(authorityOf(target.url)));
      },
    };
  }

  close(): Promise<void> {
    return this.#discovery.close();
  }

  #changed(group: RegionalGroup, { instances, problem }: DiscoveryResult): void {
    const key = groupKey(group);
    const services = [...this.#groups].flatMap(([service, groups]) => (groups.has(key) ? [service] : []));
    const count = instances?.length ?? 0;
    logEvent({ event: "instances-changed", services, region: group.region, instances: count, problem });
    this.#onChange(services);
  }
}
