/**
 * Decides from the status whether a host or region can be shut down safely for maintenance.
 *
 * - Every data store must keep a primary, and as many streaming standbys as commits wait for, but at least one.
 * - A majority of regions must still vote, because no failover is possible otherwise.
 * - Other hosts in maintenance count as shut down, because they may be at any moment.
 */

import { hostOf } from "./hosts.ts";
import { isHostScope, isInAnyScope, isInScope, type Scope, scopeView, scopeViews } from "./scope.ts";
import {
  type DataStoreView,
  hostViews,
  memberAndWalCopyViews,
  type RegionView,
  type StatusView,
} from "./status.ts";
import type { HostLocation } from "./topology.ts";
import { countVotes, majorityOf } from "./voters.ts";

export interface ShutdownBlocker {
  readonly because: string;
  /** True if waiting does not help, because the topology has too few members. */
  readonly isPermanent: boolean;
  /** Set if an operator can waive this blocker by letting the primary run without a standby. */
  readonly isWaivable?: true;
  /** The data store whose primary is in the scope: a switchover removes this blocker. */
  readonly primaryOf?: string;
}

type ClusterView = Pick<StatusView, "dataStores" | "regions">;

/** Lists what prevents a shutdown of the scope. Traffic is checked separately, by `servicesIn`. */
export function shutdownBlockers(view: ClusterView, scope: Scope): readonly ShutdownBlocker[] {
  const inMaintenance = scopesInMaintenance(view).filter((other) => other !== scope);
  const offline = new Set([scope, ...inMaintenance]);
  const maintenanceText =
    inMaintenance.length === 0
      ? ""
      : ` while ${inMaintenance.join(" and ")} ${inMaintenance.length === 1 ? "is" : "are"} in maintenance`;
  return [
    ...view.dataStores.flatMap((store) => dataStoreBlockers(store, scope, offline, maintenanceText)),
    ...votingBlockers(view, scope, offline, maintenanceText),
  ];
}

/** Checks that a majority of regions could still vote (VOTER-5). */
function votingBlockers(
  view: ClusterView,
  scope: Scope,
  offline: ReadonlySet<Scope>,
  maintenanceText: string,
): readonly ShutdownBlocker[] {
  const hosts = hostViews(view)
    .filter((host) => host.votes !== false)
    .map((host) => ({ ...host, hostName: host.name }));
  const voters = [...Map.groupBy(hosts, ({ region }) => region).values()].map((group) => group.map(hostOf));
  const count = (votingHosts: typeof hosts) =>
    countVotes(voters, (name) => votingHosts.some((host) => host.name === name));
  const others = hosts.filter((host) => !isInScope(scope, host));
  const votes = count(
    others.filter((host) => host.agentAlive && !host.isGone && !isInAnyScope(offline, host)),
  );
  const needed = majorityOf(voters);
  if (others.length === hosts.length || needed <= votes) return [];
  const plural = votes === 1 ? "" : "s";
  const remainingText =
    voters.length < hosts.length ? `region${plural} would vote` : `agent${plural} would be alive`;
  const because = `${votes} ${remainingText}${maintenanceText}, but a failover needs ${needed}`;
  return [{ because, isPermanent: count(others) < needed }];
}

export function scopesInMaintenance(view: Pick<StatusView, "regions">): readonly Scope[] {
  return scopeViews(view)
    .filter(isInMaintenance)
    .map(({ name }) => name);
}

export function isInMaintenance({ drains = [] }: Pick<RegionView, "drains">): boolean {
  return drains.some(({ maintenance }) => maintenance !== undefined);
}

export function maintenanceOf(view: Pick<StatusView, "regions">, scope: Scope) {
  return scopeView(view, scope)?.drains?.find(({ maintenance }) => maintenance);
}

/** Whether the data store has no primary. For an active-active store: whether no region has one. */
export function isUnserved(store: DataStoreView, { dataStores }: Pick<StatusView, "dataStores">): boolean {
  const parts =
    store.partOf === undefined ? [store] : dataStores.filter(({ partOf }) => partOf === store.partOf);
  return parts.every(({ primary }) => primary === null);
}

/** Data stores that are primary in the scope, and must be switched over before its hosts are switched off. */
export function primariesIn({ dataStores }: Pick<StatusView, "dataStores">, scope: Scope) {
  return dataStores.filter(
    ({ primary, partOf }) => primary && isInScope(scope, primary) && partOf === undefined,
  );
}

/** Returns why maintenance elsewhere leaves a primary in the scope without a switchover target, or an empty string. */
export function whyNoSwitchoverTarget({ dataStores, regions }: ClusterView, scope: Scope): string {
  const inMaintenance = scopesInMaintenance({ regions });
  for (const { name, primary, members } of dataStores) {
    const others = new Set(
      members
        .filter((member) => !isInScope(scope, member))
        .map((member) => inMaintenance.find((other) => isInScope(other, member))),
    );
    const [first] = others;
    if (primary && isInScope(scope, primary) && first !== undefined && !others.has(undefined))
      return `the primary of ${name} could only move to ${[...others].join(" or ")}, which ${others.size === 1 ? "is" : "are"} in maintenance: end that first, with "holdfast maintenance ${first} --end"`;
  }
  return "";
}

/** Services that get requests in the region. */
export function servicesIn({ services }: Pick<StatusView, "services">, scope: Scope): readonly string[] {
  return services.filter(({ targets }) => targets.includes(scope)).map(({ name }) => name);
}

function dataStoreBlockers(
  store: DataStoreView,
  scope: Scope,
  offline: ReadonlySet<Scope>,
  maintenanceText: string,
): readonly ShutdownBlocker[] {
  const { name, primary, durable, members, walCopy, partOf } = store;
  // The other active-active regions accept its writes.
  if (partOf !== undefined) return [];
  if (primary === null) return [{ because: `${name} has no primary`, isPermanent: false }];
  if (isInScope(scope, primary))
    return [{ because: `the primary of ${name} is in ${scope}`, isPermanent: false, primaryOf: name }];
  const primaryScope = [...offline].find((other) => isInScope(other, primary));
  if (primaryScope !== undefined)
    return [
      {
        because: `the primary of ${name} is in ${primaryScope}, which is in maintenance`,
        isPermanent: false,
      },
    ];
  const hasQuorumWalCopy = walCopy && isInScope(scope, walCopy) && durable.standbys.includes(walCopy.name);
  if (!hasQuorumWalCopy && !members.some((member) => isInScope(scope, member))) return [];
  // SURVIVE-1: standbys in the primary's region and those in other regions do not replace each other.
  const quorumStandbys = memberAndWalCopyViews(store).filter(
    (standby) => durable.acknowledgements > 0 && durable.standbys.includes(standby.name),
  );
  const isInPrimaryRegion = ({ region }: HostLocation) => region === primary.region;
  const mayCount = (standby: HostLocation) =>
    quorumStandbys.length === 0 ||
    quorumStandbys.some((one) => isInPrimaryRegion(one) === isInPrimaryRegion(standby));
  const elsewhere = memberAndWalCopyViews(store).filter(
    (member) => !isInScope(scope, member) && member.name !== primary.member && mayCount(member),
  );
  const healthy = elsewhere.filter(
    (member) =>
      !isInAnyScope(offline, member) &&
      member.streaming &&
      !member.damaged &&
      (durable.acknowledgements === 0 || durable.standbys.includes(member.name)),
  );
  const needed = Math.max(1, durable.acknowledgements);
  if (needed <= healthy.length) return rpoBlockers(store, primary, scope, offline);
  const remainingText =
    healthy.length === 0 ? "no standby" : `${healthy.length} of ${needed} standbys that commits wait for`;
  return [
    {
      because: `${name} would have ${remainingText}${elsewhere.some((member) => isInAnyScope(offline, member)) ? maintenanceText : ""}`,
      isPermanent: elsewhere.length < needed,
      isWaivable: true,
    },
  ];
}

/** A strict data store with an RPO holds writes without a standby in another region, even if a neighbour streams (RPO-3). */
function rpoBlockers(
  { name, members, isStrict, isRpoZero }: DataStoreView,
  primary: HostLocation,
  scope: Scope,
  offline: ReadonlySet<Scope>,
): readonly ShutdownBlocker[] {
  const remote = members.filter(({ region }) => region !== primary.region);
  const left = remote.filter((member) => !isInScope(scope, member));
  if (!isStrict || isRpoZero || left.length === remote.length) return [];
  if (left.some((member) => member.streaming && !isInAnyScope(offline, member))) return [];
  const because = `${name} is strict, and would have no standby in another region`;
  return [{ because, isPermanent: left.length === 0, isWaivable: true }];
}

/** Standbys in the scope that are still in the commit quorum. Shutting them down would briefly prevent a failover. */
export function quorumStandbysIn(
  { dataStores }: Pick<StatusView, "dataStores">,
  scope: Scope,
): readonly ShutdownBlocker[] {
  // No commit waits for an asynchronous standby.
  const synchronous = dataStores.filter(({ durable }) => durable.acknowledgements > 0);
  return synchronous.flatMap((store) =>
    memberAndWalCopyViews(store)
      .filter((standby) => isInScope(scope, standby) && store.durable.standbys.includes(standby.name))
      .map(({ name }) => ({ because: `commits may still wait for ${name}`, isPermanent: false })),
  );
}

/** Returns why the scope is not ready to leave maintenance, or an empty string. */
export function notReadyReason(view: StatusView, scope: Scope): string {
  if (!isAlive(view, scope)) return `the agent of ${scope} is silent`;
  const hostsInMaintenance = new Set(
    scopesInMaintenance(view).filter((other) => other !== scope && isHostScope(other)),
  );
  for (const standby of view.dataStores.flatMap(memberAndWalCopyViews))
    if (
      isInScope(scope, standby) &&
      !isInAnyScope(hostsInMaintenance, standby) &&
      standby.role !== "primary" &&
      !standby.streaming
    )
      return `${standby.name} does not stream yet`;
  const down = view.services.filter((service) => service.down?.some((outage) => outage.region === scope));
  return down.length === 0 ? "" : `${down.map(({ name }) => name).join(", ")} does not answer in ${scope}`;
}

/** A region without an agent sends no heartbeats, and counts as alive. */
export function isAlive(view: Pick<StatusView, "regions">, scope: Scope): boolean {
  const found = scopeView(view, scope);
  return found?.hasAgent === false || found?.agentAlive === true;
}
