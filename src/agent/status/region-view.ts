/** A region and its hosts, as the status shows them. */

import { statusObservations } from "../../core/machine/observations.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { isKnownAlive } from "../../core/machine/state.ts";
import { urlOf } from "../../core/model/address.ts";
import { pendingRestartsOf, versionsOf } from "../../core/model/formats.ts";
import { type HostName, soleHostOf } from "../../core/model/id.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { scopeOf } from "../../core/model/scope.ts";
import type { HostView, RegionView } from "../../core/model/status.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Region } from "../../core/model/topology.ts";
import { firstVersion } from "../../core/model/version.ts";
import { viewDrains } from "./drains-view.ts";
import { lastSeen, silentAfterMs, storeLostFor, wasSeenAlive } from "./served-by.ts";

function besideOf({ localProcesses = {} }: AgentState): Readonly<Record<string, string>> {
  return versionsOf(localProcesses);
}

/** Returns null if the agent never wrote its record. */
function versionOf(reported: { readonly version?: string | undefined } | undefined): string | null {
  return reported ? (reported.version ?? firstVersion) : null;
}

/** A takeover that waited for this agent has begun by then. */
const justBackMs = 30_000;

type HostAddress = Pick<Region, "agent"> & { readonly name: HostName };

/** `gone` lists the hosts from which neither records nor beacons arrive. */
export function viewRegion(
  state: AgentState,
  region: Region,
  now: InstantMs,
  gone: readonly HostName[],
): RegionView {
  const view = (host: HostAddress) => ({
    ...viewHost(state, region, host, now),
    ...(gone.includes(host.name) && { isGone: true }),
  });
  if (!region.hosts)
    return {
      ...view({ ...region, name: soleHostOf(region.name) }),
      ...viewDrains(state, region.name, scopeOf({ region: region.name })),
    };
  const hosts = region.hosts.map((host) => ({
    ...view(host),
    name: host.name,
    region: region.name,
    zone: host.zone,
    ...viewDrains(state, region.name, scopeOf({ region: region.name, hostName: host.name })),
  }));
  const rank = (host: HostView) => ["heard", "late", "hidden", "silent", "new"].indexOf(livenessOf(host));
  const {
    region: _region,
    zone: _zone,
    drains: _drains,
    ...best
  } = hosts.reduce((a, b) => (rank(b) < rank(a) ? b : a));
  const silentPlanes = hosts.flatMap((host) => host.silentPlanes ?? []);
  const awaits = Object.fromEntries(hosts.flatMap((host) => Object.entries(host.awaits ?? {})));
  return {
    ...best,
    ...viewDrains(state, region.name),
    name: region.name,
    ...(silentPlanes.length > 0 && { silentPlanes }),
    ...(Object.keys(awaits).length > 0 && { awaits }),
    hosts,
  };
}

function viewHost(
  state: AgentState,
  region: Region,
  { name, agent }: HostAddress,
  now: InstantMs,
): RegionView {
  const seen = state.agents[name];
  const awaits =
    name === state.self ? pendingRestartsOf(state.localProcesses ?? {}) : (seen?.record.awaits ?? {});
  const silentPlanes = name === state.self ? state.unresponsivePlanes : seen?.record.silentPlanes;
  const beatMsAgo = name === state.self ? 0 : seen ? Math.max(0, now - seen.seenAt) : null;
  const agentAlive =
    beatMsAgo === 0 ||
    (seen !== undefined && !seen.record.isExcluded && now - seen.seenAt <= silentAfterMs(seen, state.timing));
  return {
    name,
    state: state.routing.signed?.table.regions[region.name] ?? "unknown",
    agentAlive,
    ...(name !== state.self && seen?.record.isExcluded && { isExcluded: true }),
    ...(region.role === "witness" && { isWitness: true }),
    ...(region.votes === false && { votes: false }),
    ...(agent ? { agent: urlOf(agent) } : { hasAgent: false }),
    ...(agentAlive && lastSeen(state, name, now) && { isLate: true }),
    ...(!agentAlive && storeLostFor(state, now) !== null && wasSeenAlive(state, name) && { isHidden: true }),
    ...(agentAlive && seen && now - seen.aliveSince < justBackMs && { isJustBack: true }),
    ...(!agentAlive && seen && !isKnownAlive(seen) && { isAgeUnknown: true }),
    version: versionOf(name === state.self ? state.versionInfo : seen?.record),
    beside: name === state.self ? besideOf(state) : (seen?.record.beside ?? {}),
    ...(Object.keys(awaits).length > 0 && { awaits }),
    ...(agentAlive && silentPlanes && { silentPlanes }),
    beatMsAgo,
    sees: statusObservations(state, name),
  };
}
