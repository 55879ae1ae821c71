/** Compiles and publishes the routing table, and delivers it to the local data planes. */

import { combineObservations, credibleVantagePoints } from "../judge/judge.ts";
import { hostsIn } from "../model/hosts.ts";
import type { Generation, HostName, ServiceName } from "../model/id.ts";
import type { AgentRecord, LeaseRecord } from "../model/record.ts";
import type { RoutingTable, SignedTable } from "../model/routing.ts";
import { type InstantMs, NEVER } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";
import { type LevelRecord, requestedLevel } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import { vantageGroupsOf, votersOf } from "../model/voters.ts";
import type { Digest } from "../traffic/accept.ts";
import { isSameJson } from "../traffic/canonical.ts";
import { compileTable, type RoutingFacts, type StoreFact } from "../traffic/compile.ts";
import { roundTripsIn } from "../traffic/distance/round-trips.ts";
import { isLargeTopology } from "../traffic/size.ts";
import { isAlive, isGivingUpLease, nextId, type TransitionContext } from "./context.ts";
import { extraHoldMs } from "./cutover.ts";
import { canariesOf, drainsOf } from "./drains.ts";
import type { WriteOutcome } from "./event.ts";
import { vantagePointOf } from "./observations.ts";
import type { DataStoreState, Routing } from "./state.ts";

export function handleTable(context: TransitionContext, revision: number, signed: SignedTable | null): void {
  const { routing } = context.state;
  // TABLE-1: if the record is missing or older than before, the agent ignores it and writes the table again.
  if (revision <= routing.revision) return;
  const newer =
    signed !== null &&
    (signed.table.generation > (routing.signed?.table.generation ?? 0) ||
      hasNewSignature(routing.signed, signed));
  context.state.routing = {
    ...routing,
    revision,
    stale: true,
    signed: newer ? signed : routing.signed,
    applyAt: newer ? context.at : routing.applyAt,
  };
}

/** Whether the table is the same, but has the signature of another key. */
function hasNewSignature(before: SignedTable | null, now: SignedTable): boolean {
  return before?.table.digest === now.table.digest && before.keyId !== now.keyId;
}

/** A level affects only the routing table, never a lease, a claim or a fence. */
export function handleLevel(
  context: TransitionContext,
  service: ServiceName,
  revision: number,
  record: LevelRecord | null,
): void {
  const { [service]: before, ...others } = context.state.levels;
  if (before && revision <= before.revision) return;
  context.state.levels = record ? { ...others, [service]: { record, revision } } : others;
  invalidateRouting(context);
}

/** A drain affects the routing table and the ranking of failover candidates. It never revokes a lease or fences a member. */
export function handleDrain(
  context: TransitionContext,
  name: string,
  revision: number,
  record: DrainRecord | null,
): void {
  const { [name]: before, ...others } = context.state.drains ?? {};
  if (before && revision <= before.revision) return;
  context.state.drains = record ? { ...others, [name]: { record, revision } } : others;
  invalidateRouting(context);
}

export function handleTableApplied(context: TransitionContext, generation: number): void {
  const { routing, timing, heartbeat } = context.state;
  if (generation <= routing.applied) return;
  const applyAt = generation >= (routing.signed?.table.generation ?? 0) ? NEVER : routing.applyAt;
  context.state.routing = { ...routing, applied: generation, applyAt };
  // A planned change waits until edges hold, so this is reported at once. Otherwise the report can wait for the next heartbeat: a write
  // to the store would disturb the clients that return just now.
  if (isBehind(context, generation)) invalidateRouting(context);
  const isAwaited = Object.values(routing.signed?.table.stores ?? {}).some(({ changing }) => changing);
  const nextWriteAt = Math.min(heartbeat.nextWriteAt, context.at + timing.reportAppliedWithinMs);
  context.state.heartbeat = isAwaited ? { ...heartbeat, dirty: true } : { ...heartbeat, nextWriteAt };
}

/**
 * Whether data planes have a later table than the control store, as after restoring the store from a backup. They accept only
 * a generation above their own (TABLE-1).
 */
export function isBehind({ state: { routing } }: TransitionContext, applied: Generation): boolean {
  return (routing.signed?.table.generation ?? 0) < applied;
}

export function handleTableOutcome(context: TransitionContext, outcome: WriteOutcome): void {
  const { timing } = context.state;
  const { problem: _, throttledUntil, ...routing } = context.state.routing;
  const isUnknown = outcome.kind === "unknown";
  const pauseMs = isUnknown && outcome.lasting ? timing.retryMaxMs : timing.retryMs;
  // The record may have been deleted.
  const { revision = routing.revision } = outcome.kind === "conflict" ? outcome : routing;
  context.state.routing = {
    ...routing,
    revision,
    pending: null,
    // Facts may have changed during the write. The table is compiled again once both the record and this reply have arrived.
    stale: outcome.kind !== "succeeded" || outcome.revision <= revision,
    retryAt: isUnknown ? context.at + pauseMs : routing.retryAt,
    ...(isUnknown && { problem: outcome.because }),
    ...(outcome.kind === "succeeded" && throttledUntil !== undefined && { throttledUntil }),
  };
}

export function advanceRouting(context: TransitionContext): void {
  watchCanaries(context);
  watchPublisher(context);
  deliverTable(context);
  publishIfDue(context);
}

/**
 * Tracks whether every serving region has a live agent, which a canary requires (TRIAL-1). This runs in every transition,
 * because no event signals that heartbeats have stopped.
 */
function watchCanaries(context: TransitionContext): void {
  const { topology, routing } = context.state;
  if (canariesOf(context.state).length === 0) return;
  const areAllRegionsAlive = topology.regions.every(
    ({ name, role, agent }) =>
      role === "witness" ||
      agent === undefined ||
      hostsIn(topology, name).some((host) => isAlive(context, host.name)),
  );
  if (areAllRegionsAlive === routing.areAllRegionsAlive) return;
  context.state.routing = { ...routing, areAllRegionsAlive };
  invalidateRouting(context);
}

/** The changes that an agent saw while another one was the publisher may never have been published. */
function watchPublisher(context: TransitionContext): void {
  const { topology, routing } = context.state;
  if (!publishesWithoutLease(topology) || routing.isPublisher === isPublisher(context)) return;
  context.state.routing = { ...routing, isPublisher: isPublisher(context) };
  invalidateRouting(context);
}

function publishesWithoutLease({ dataStores, externalStores }: Topology): boolean {
  return dataStores.length === 0 || externalStores !== undefined;
}

/** Pause between tables that change only the health of services: with thousands of services, each takes every agent and edge some 50 ms. */
const healthEveryMs = 2000;

/** Pause before a large table is sent again: a data plane needs this long for thousands of services. */
const largePauseMs = 2500;

/** Resends the table until all local data planes confirm it. */
function deliverTable(context: TransitionContext): void {
  const { routing, topology } = context.state;
  if (context.at < routing.applyAt || routing.signed === null) return;
  const pauseMs = isLargeTopology(topology) ? largePauseMs : 0;
  context.state.routing = { ...routing, applyAt: context.at + Math.max(topology.profile.renewMs, pauseMs) };
  context.commands.push({ kind: "apply-table", table: routing.signed });
}

function publishIfDue(context: TransitionContext): void {
  const { routing, timing } = context.state;
  if (
    !routing.stale ||
    routing.pending !== null ||
    !context.state.storeLoaded ||
    context.at < routing.retryAt
  )
    return;
  if (context.at < (routing.throttledUntil ?? context.at)) return;
  const isLarge = isLargeTopology(context.state.topology);
  // Commands for the lease or a member go first. The table follows at once, with the next event.
  if (isLarge && context.commands.some(({ kind }) => kind === "write" || kind === "member")) return;
  // A failed write no longer matters once another agent publishes, or has published the same table.
  const { problem: _, ...settled } = routing;
  if (!isPublisher(context)) {
    context.state.routing = { ...settled, stale: false };
    return;
  }
  const previous = routing.signed?.table ?? null;
  const table = compileTable({
    topology: context.state.topology,
    facts: factsOf(context),
    previous,
    inUse: Math.max(
      routing.applied,
      ...Object.values(context.state.agents).map(({ record }) => record.applied),
    ),
    issuedAt: context.wall,
    issuedBy: context.state.self,
    digest: context.hasher.digest,
  });
  const throttle = isLarge ? { throttledUntil: context.at + healthEveryMs } : {};
  if (table === previous) {
    context.state.routing = { ...settled, stale: false, ...throttle };
    return;
  }
  const id = nextId(context);
  context.state.routing = { ...routing, stale: false, pending: id, ...throttle };
  context.commands.push({
    kind: "publish",
    id,
    expect: routing.revision,
    table,
    timeoutMs: timing.storeTimeoutMs,
  });
}

/**
 * One agent publishes at a time: the holder of the first data store that has a primary, or, without data stores, the agent of the first
 * live region. A data store with an expired lease is skipped, so that clients of the others do not wait for its next primary.
 */
function isPublisher(context: TransitionContext): boolean {
  const { topology, self, dataStores } = context.state;
  for (const dataStore of topology.dataStores) {
    const current = dataStores[dataStore.name];
    const record = current && leaseOf(current);
    if (record?.phase !== "committed" || current?.voted === current?.lease?.revision) continue;
    return (
      record.holder === current?.member &&
      current.holderState !== null &&
      !isGivingUpLease(current.holderState)
    );
  }
  if (!publishesWithoutLease(topology)) return false;
  return votersOf(topology).find((host) => isAlive(context, host)) === self;
}

/** Whether the data planes of every live agent use the table of `generation`, or a later one. `lost` hosts do not count. */
export function isAppliedByAll(
  context: TransitionContext,
  generation: Generation,
  lost: readonly HostName[] = [],
): boolean {
  const { agents, routing, self, topology } = context.state;
  const appliedIn = (host: HostName) =>
    host === self ? routing.applied : (agents[host]?.record.applied ?? 0);
  const live = votersOf(topology).filter((host) => isAlive(context, host) && !lost.includes(host));
  return live.every((host) => generation <= appliedIn(host));
}

/**
 * The lease as it will be after the commit in flight. The table is sent together with the commit, which saves a round trip to a
 * distant store. If the commit fails, the table names a primary with a closed gate, like the table before.
 */
function leaseOf({ lease, write }: DataStoreState): LeaseRecord | undefined {
  return write?.purpose === "commit" ? write.record : lease?.record;
}

function factsOf(context: TransitionContext): RoutingFacts {
  const { topology, dataStores, routing } = context.state;
  const stores: Record<string, StoreFact> = {};
  for (const current of Object.values(dataStores)) {
    const record = leaseOf(current);
    if (!record) continue;
    const committed = record.phase === "committed";
    // Active-active clients need not wait for a failover: they can write in another region.
    if (current.dataStore.shared && (!committed || current.voted === current.lease?.revision)) {
      stores[current.dataStore.name] = { epoch: record.epoch, writer: null, changing: false };
      continue;
    }
    const fork = record.primary?.fork;
    const history = {
      intactSince: Math.max(
        record.lossAt ?? 0,
        record.restored?.at ?? 0,
        record.cutover?.intactSince ?? 0,
        record.timelineReusedAt ?? 0,
      ),
      ...(fork && { fork }),
    };
    const holdMs = extraHoldMs(current);
    // Only HTTP requests are held for a stall, so a topology without services needs no new table.
    const isStalled =
      0 < topology.services.length &&
      (current.holderState?.frozen === "rpo" || current.local.inspection?.areCommitsStalled);
    // During a claim the table still names the last primary. It is fenced, and edges need its name to hold requests.
    stores[current.dataStore.name] = committed
      ? {
          epoch: record.epoch,
          writer: record.holder,
          changing: record.handover !== null,
          stateHold: record.stateHold,
          history,
          holdMs,
          isStalled,
        }
      : {
          epoch: record.primary?.epoch ?? 0,
          writer: record.primary?.member ?? null,
          changing: true,
          stateHold: record.stateHold,
          history,
          holdMs,
        };
  }
  const vantagePoints = vantageGroupsOf(topology).flatMap((hosts) => {
    // The survivors of a recovery need no confirmation from the hosts that it has excluded.
    const included = hosts.filter((name) => !context.state.agents[name]?.record.isExcluded);
    const all = included.map((name) => vantagePointOf(context, name));
    return credibleVantagePoints(all)[0] ?? all.slice(0, 1);
  });
  const trusted = credibleVantagePoints(vantagePoints);
  const suspected = new Set(
    trusted.flatMap(({ sees: healthByTarget }) =>
      Object.keys(healthByTarget).filter((target) => healthByTarget[target] !== "up"),
    ),
  );
  const health: Record<string, Record<string, "down">> = {};
  for (const { name, endpoints } of topology.services) {
    const listed = routing.signed?.table.services[name]?.targets;
    for (const { region } of endpoints) {
      const target = `${name}/${region}`;
      const isExcluded = listed !== undefined && !listed.some((other) => other.region === region);
      if (!isExcluded && !suspected.has(target)) continue;
      const { kind } = combineObservations(target, trusted, vantagePoints.length);
      if (kind === "down" || (kind === "unknown" && isExcluded))
        health[name] = { ...health[name], [region]: "down" };
    }
  }
  const canaries = canariesOf(context.state).filter(
    ({ percent }) => routing.areAllRegionsAlive === true || percent === 100,
  );
  const levels = Object.fromEntries(
    Object.entries(context.state.levels).map(([service, { record }]) => [service, requestedLevel(record)]),
  );
  return {
    stores,
    externalWriters: context.state.externalWriters,
    regions: {},
    health,
    modes: {},
    levels,
    drains: drainsOf(context.state),
    canaries,
    roundTripOf: roundTripsIn(topology, context.state.agents),
  };
}

/** Marks the table for recompilation. Call this after every change that the table depends on. */
export function invalidateRouting(context: TransitionContext): void {
  const { throttledUntil, ...routing } = context.state.routing;
  if (!routing.stale || throttledUntil !== undefined) context.state.routing = { ...routing, stale: true };
}

/** Like `invalidateRouting`, but rate-limited for large tables: the loss of a region changes the health of thousands of services. */
export function invalidateRoutingThrottled(context: TransitionContext): void {
  if (!context.state.routing.stale) context.state.routing = { ...context.state.routing, stale: true };
}

/** The round-trip times in an agent's record decide where services are served. */
export function invalidateOnLatencyChange(
  context: TransitionContext,
  before: AgentRecord | undefined,
  now: AgentRecord,
): void {
  if (!isSameJson(before?.roundTripMs, now.roundTripMs)) invalidateRoutingThrottled(context);
}

/** The earliest time of the next compilation. */
export function nextTableAt({ retryAt, throttledUntil }: Routing): InstantMs {
  return Math.max(retryAt, throttledUntil ?? retryAt);
}

/** The first routing table of a topology, used to compute its size before anything runs. */
export function firstTable(topology: Topology, digest: Digest): RoutingTable {
  const facts = { regions: {}, stores: {}, health: {}, modes: {} };
  return compileTable({ topology, facts, previous: null, issuedAt: 0, issuedBy: "", digest });
}
