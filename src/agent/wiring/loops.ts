/** Starts the loops that watch members, services, edges and other agents. */

import type { AgentEventBody } from "../../core/machine/event.ts";
import { successorToPrepare } from "../../core/machine/preparation/successor.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import { inspectEveryMs } from "../../core/model/profile.ts";
import { membersAndWalCopy, type Topology } from "../../core/model/topology.ts";
import { publishedRoundTrips } from "../../core/traffic/distance/round-trips.ts";
import { startPositionReads } from "../checks/positions.ts";
import { startProbing } from "../checks/probing.ts";
import { startReachability } from "../checks/reachability.ts";
import { inspectRound, neighboursRound, rolesRound } from "../checks/rounds.ts";
import type { MemberParts } from "../parts.ts";
import type { Features } from "./features.ts";
import type { Machine } from "./machine.ts";
import type { Wiring } from "./options.ts";

/** Keeps connections to other agents alive. Routers and firewalls drop silent ones after minutes, the other agent after `keptMs`. */
const peersEveryMs = 20_000;

/** The agent corrects manual changes of a data plane, or the loss of its disk, within this time. */
const planesEveryMs = 5000;
/** A restarted edge holds the clients of external data stores until the next check. */
const planesWithExternalEveryMs = 1000;

/** A new password, or a new edge, is known within this time. Until then the edge cannot restore its sessions after a change of primary. */
const rolesEveryMs = 5000;

/** Readers leave a lagging standby within this time. */
const readersEveryMs = 500;

/** Inspects the local members periodically. Returns a function that adds another member. */
export function startInspections(
  { topology, parts, runtime }: Wiring,
  { controller, singletons, fallbacks, loops }: Machine,
  updateRemarksOn: (member: MemberName) => readonly MemberDiagnostic[],
) {
  // Not derived from the renewal interval, because a fitted lease renews as often as its host requires.
  const paceMs = topology.profile.leaseMs / 5;
  const idleEveryMs = Math.max(inspectEveryMs, Math.min(500, paceMs / 2));
  const addMember = (name: MemberName, unit: MemberParts) => {
    const loop = inspectRound(
      parts,
      name,
      unit,
      { everyMs: inspectEveryMs, idleEveryMs: isSynchronous(topology, name) ? idleEveryMs : inspectEveryMs },
      (event) =>
        controller.dispatch(
          withRemarks(event, [
            ...singletons.diagnosticsOf(name),
            ...updateRemarksOn(name),
            ...(fallbacks.get(name)?.remarks() ?? []),
          ]),
        ),
      runtime,
    );
    loops.set(name, loop);
    unit.database.onLost(() => loop.wake());
  };
  for (const [name, unit] of parts.members) addMember(name, unit);
  return addMember;
}

/** Probes the services until the agent stops, and keeps each failing target's error in `healthProblems`. */
export function startHealthChecks(
  { topology, parts, runtime }: Wiring,
  { controller }: Machine,
  { trafficFailover }: Features,
  healthProblems: Map<string, string>,
) {
  return startProbing({
    services: topology.services,
    everyMs: 500,
    idleEveryMs: 1000,
    isCautious: topology.profile.name === "cautious",
    hasSlowRequest: trafficFailover.hasSlowRequest,
    prober: parts.prober,
    clock: parts.clock,
    dispatch: controller.dispatch,
    problems: healthProblems,
    signal: runtime.signal,
  });
}

/** Keeps the edges up to date, and monitors the connections to other hosts. */
export function startNetworkLoops(
  { topology, region, parts, runtime }: Wiring,
  { controller, fallbacks, readers, loops }: Machine,
): void {
  const { every } = runtime;
  neighboursRound(
    parts,
    topology.externalStores ? planesWithExternalEveryMs : planesEveryMs,
    controller.dispatch,
    runtime,
    () =>
      publishedRoundTrips(
        topology,
        parts.distances?.() ?? new Map(),
        controller.state().roundTripMs ?? controller.state().agents[region]?.record.roundTripMs,
      ),
  );
  startReachability(runtime, controller, parts);
  rolesRound(parts, topology, rolesEveryMs, runtime, (name) => {
    const state = controller.state();
    const current = state.dataStores[name];
    return current && successorToPrepare(state, parts.clock.now(), current);
  });
  startPositionReads(parts, topology, runtime);
  if (fallbacks.size > 0 || topology.edges.some(({ tcpReads }) => tcpReads !== undefined))
    loops.set(
      "readers",
      every("routing readers", readersEveryMs, () => readers.reconcile(controller.state())),
    );
  every("connecting to other agents", peersEveryMs, () => parts.peers.keepConnectionsWarm(runtime.signal));
}

/** Adds remarks to an inspection. They reach the status of every region through the agent's record. */
function withRemarks(event: AgentEventBody, more: readonly MemberDiagnostic[]): AgentEventBody {
  if (event.kind !== "member-inspected" || more.length === 0) return event;
  return { ...event, seen: { ...event.seen, remarks: [...(event.seen.remarks ?? []), ...more] } };
}

/** Whether the member's data is synchronous. Asynchronous members are always inspected at the full rate, since the age of positions counts. */
function isSynchronous(topology: Topology, member: MemberName): boolean {
  const store = topology.dataStores.find((one) => membersAndWalCopy(one).some(({ name }) => name === member));
  return store?.replication === "synchronous";
}
