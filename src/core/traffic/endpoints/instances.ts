/**
 * Turns endpoints into routing targets, and a target into one for each of its instances.
 *
 * - INSTANCE-1. An edge that knows only `url` either finds a right instance there, or a name that cannot be resolved (RFC 6761, section
 *   6.4). So it never speaks the wrong protocol, and never connects to a private address of another region in its own network.
 * - INSTANCE-2. The instances of a target share its weight, so scaling a region does not change its share of the traffic.
 */
import type { Target } from "../../model/routing.ts";
import type { Endpoint } from "../../model/topology.ts";
import { groupKey, type Instance, isReachedByUrl } from "../../model/traffic/instances.ts";
import { hashOf } from "../rendezvous.ts";

/** A target with a single instance, at `url`. */
export interface InstanceTarget extends Target {
  readonly serverName?: string | undefined;
  /** Omitted if the target of the routing table has no list of instances. */
  readonly priority?: number;
  /** See `pathUrlOf`. */
  readonly pathUrl?: string | undefined;
}

export function targetOf({ version: _version, ...endpoint }: Endpoint): Target {
  if (isReachedByUrl(endpoint)) return endpoint;
  // INSTANCE-1
  return { ...endpoint, url: `http://needs-newer-edge-${hashOf(groupKey(endpoint)).toString(36)}.invalid.` };
}

export function targetsOfInstances(
  target: Target,
  instances: readonly Instance[],
): readonly InstanceTarget[] {
  // FORMAT-2
  if (target.protocol === "unknown") return [];
  const { instances: _sources, ...common } = target;
  const best = Math.min(...instances.map(({ priority }) => priority));
  const total = instances.reduce((sum, { weight, priority }) => sum + (priority === best ? weight : 0), 0);
  // INSTANCE-2
  return instances.map((each) => ({ ...common, ...each, weight: (target.weight * each.weight) / total }));
}

/** Leaves out the instances that are backups, while an instance with a better priority is healthy in their region (RFC 2782). */
export function withoutBackups<T extends { readonly target: InstanceTarget; readonly isEjected: boolean }>(
  candidates: readonly T[],
): readonly T[] {
  return candidates.filter(
    ({ target: { priority = 0, region, isTrial } }) =>
      priority === 0 ||
      !candidates.some(
        ({ target, isEjected }) =>
          !isEjected &&
          target.region === region &&
          target.isTrial === isTrial &&
          (target.priority ?? 0) < priority,
      ),
  );
}
