/**
 * Creates the first primary of a data store, either empty or by adopting an existing cluster.
 *
 * ADOPT-1. If a member's data directory has a cluster to adopt, only that member can become the first primary: `initialize`
 *   takes over its cluster instead of creating an empty one.
 * ADOPT-2. Until then Holdfast does not manage that cluster. The agent does not start, seal, stop or repoint it, and does not
 *   arm the fencer for it.
 * ADOPT-3. The agent adopts the cluster only while the fencer responds, and the cluster acknowledges no writes at first. Like
 *   any other member, it is promoted after the fencer is armed.
 * ADOPT-4. A released data store starts again from the cluster that an operator marks for adoption. Its former members have
 *   nothing newer, because the release shut their primary down cleanly. They become standbys of the new primary.
 * ADOPT-5. A standby of an external primary is never promoted before an operator orders the handover. It is then adopted like
 *   a local cluster, except that `initialize` stops the external primary first. Other standbys of that primary count as
 *   empty.
 */

import type { ObservedLease } from "../lease/lease.ts";
import { hostOf } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import { diskEpochOf, type MemberReport } from "../model/record.ts";
import { isVoteQuorum, votersOn } from "../model/voters.ts";
import { votesFor } from "./claiming.ts";
import { type DataStoreDraft, note, type TransitionContext } from "./context.ts";
import { writeLease } from "./lease-write.ts";
import { localReport, reportsOf } from "./reports.ts";

/**
 * FOLLOWER-5: the first promotable member becomes primary once all members report that they are empty. If there is any trace
 * of an earlier primary, both the disks and the lease may have been lost, and an operator must decide.
 */
export function bootstrap(context: TransitionContext, draft: DataStoreDraft): void {
  const { dataStore, member } = draft;
  draft.waitReason = `${dataStore.name} has no primary yet`;
  const first = firstMember(context, draft);
  const because = whyNoBootstrap(context, draft);
  if (because !== "") {
    draft.waitReason = because;
    return;
  }
  if (!first || first.name !== member || draft.write || context.state.topology.mode === "observe") return;
  const { inspection } = draft.local;
  const unusableReason = inspection ? whyDataUnusable(inspection) : "";
  if (unusableReason !== "") {
    draft.waitReason = `${dataStore.name} has no primary yet: ${unusableReason}`;
    return;
  }
  note(context, "info", dataStore.name, `creating the first primary on ${member}`);
  writeLease(context, draft, "bootstrap", {
    schema: 1,
    epoch: 1,
    phase: "claimed",
    holder: member,
    renewal: 0,
    basis: 0, // The seal revision: a first primary needs no seals.
    primary: null,
    // The commit quorum and the WAL position that it has confirmed. `final` marks a clean shutdown at that position.
    durable: { acknowledgements: 0, standbys: [], position: 0, final: false },
    handover: null,
    because: "first start",
  });
}

/** Claims a released data store for the local cluster (ADOPT-4). Returns false if the local member has no cluster to adopt. */
export function adoptAgain(context: TransitionContext, draft: DataStoreDraft, lease: ObservedLease): boolean {
  const { dataStore, member, local } = draft;
  const { inspection } = local;
  if (!member || inspection?.adoptable !== true) return false;
  const reports = reportsOf(context, draft);
  const others = dataStore.members.filter(({ name }) => name !== member);
  const silent = others.filter(({ name }) => (reports.get(name)?.state ?? "unknown") === "unknown");
  const adoptable = dataStore.members.filter(({ name }) => reports.get(name)?.adoptable);
  const unusableReason = whyDataUnusable(inspection);
  if (unusableReason !== "") draft.waitReason = `${dataStore.name} has no primary: ${unusableReason}`;
  else if (1 < adoptable.length)
    draft.waitReason = describeAdoptionConflict(
      dataStore.name,
      adoptable.map(({ name }) => name),
      reports,
    );
  else if (0 < silent.length)
    draft.waitReason = `the adoption waits for the agents of all members; no report yet from ${silent.map(hostOf).join(", ")}`;
  else if (context.state.topology.mode === "observe")
    draft.waitReason = `${dataStore.name} has no primary, and in mode observe no agent creates one`;
  else if (!draft.write && !local.op && !local.fencingOp) {
    const diskEpochs = others.map(({ name }) => diskEpochOf(reports.get(name)));
    note(context, "info", dataStore.name, `adopting the cluster of ${member} again`);
    writeLease(context, draft, "claim", {
      ...lease.record,
      epoch: Math.max(lease.record.epoch, diskEpochOf(inspection), ...diskEpochs) + 1,
      phase: "claimed",
      holder: member,
      renewal: 0,
      basis: 0,
      primary: null,
      durable: { acknowledgements: 0, standbys: [], position: 0, final: false },
      handover: null,
      because: "its cluster is adopted again",
    });
  }
  return true;
}

type Reports = ReadonlyMap<MemberName, MemberReport>;

function describeAdoptionConflict(store: string, members: readonly MemberName[], reports: Reports): string {
  return `${members.join(" and ")} have clusters to adopt, but ${store} can start with only one: keep one, and cancel the rest, with ${cancelCommands(store, members, reports)}`;
}

/** The commands that cancel the adoption on each of the members. */
function cancelCommands(store: string, members: readonly MemberName[], reports: Reports): string {
  const commands = members.map((name) => {
    const followsExternal = reports.get(name)?.follows !== undefined;
    const command = followsExternal ? `adopt ${store} --cancel --member ${name}` : `release ${store}`;
    return `"holdfast ${command}" on the host of ${name}`;
  });
  return commands.join(", ");
}

/**
 * Chooses the first primary: a member with a cluster to adopt (ADOPT-1), else the previous attempt's choice, else the first
 * promotable member.
 */
function firstMember(context: TransitionContext, draft: DataStoreDraft, previousChoice?: MemberName) {
  const promotable = draft.dataStore.members.filter((candidate) => candidate.promotable);
  const reports = reportsOf(context, draft);
  const adopting = promotable.find(({ name }) => reports.get(name)?.adoptable);
  return adopting ?? promotable.find(({ name }) => name === previousChoice) ?? promotable[0];
}

/** Returns why Holdfast may not use the data in a member's directory, or an empty string. */
export function whyDataUnusable({
  state,
  incarnation,
  adoptable,
  follows: externalPrimary,
  problem,
}: MemberInspection): string {
  // A standby of an external primary waits for the operator's handover (ADOPT-5).
  if (externalPrimary && !adoptable)
    return problem || `it replicates from ${externalPrimary.address}, which is still the primary`;
  if (state !== "stopped" || incarnation !== null || (adoptable && problem === "")) return "";
  return problem || "its directory contains a cluster that Holdfast did not create";
}

/** Returns why no first primary may be created, or an empty string. */
function whyNoBootstrap(context: TransitionContext, draft: DataStoreDraft): string {
  const { dataStore, member } = draft;
  const reports = reportsOf(context, draft);
  const silent: string[] = [];
  const adoptable: MemberName[] = [];
  for (const { name, dataDir, ...location } of dataStore.members) {
    const report = name === member ? localReport(draft) : reports.get(name);
    if (!report || report.state === "unknown") silent.push(hostOf(location));
    else if (report.adoptable) adoptable.push(name);
    else if (report.follows) continue;
    else if (diskEpochOf(report) > 0 || report.state !== "absent")
      return `the control store has no lease of ${dataStore.name}, but ${name} has data of epoch ${diskEpochOf(report)}: restore the control store with "holdfast server store recover". To begin without that data, stop the agent of ${hostOf(location)}, move ${dataDir} and ${dataDir}.holdfast away on its host, and start the agent again`;
  }
  if (silent.length > 0 && adoptable.length > 0)
    return `the adoption waits for the agents of all members; no report yet from ${silent.join(", ")}`;
  if (silent.length > 0)
    return `the first start waits for the agents of all members to report that they are empty; no report yet from ${silent.join(", ")}`;
  const externalReason = whyExternalPrimaryBlocks(context, draft);
  if (externalReason !== "") return externalReason;
  if (1 < adoptable.length) return describeAdoptionConflict(dataStore.name, adoptable, reports);
  const routedEpoch = context.state.routing.signed?.table.stores[dataStore.name]?.epoch ?? 0;
  if (draft.leaseRevision === 0 && routedEpoch === 0) return "";
  const evidence =
    routedEpoch > 0 ? `edges sent traffic to it in epoch ${routedEpoch}` : "this agent has seen its lease";
  return `the control store has no lease of ${dataStore.name}, and every member is empty, but ${evidence}: restore the control store and the data of one member; or, to start empty, stop all agents and edges, and remove this topology's records from the control store and the routing tables that edges have stored`;
}

/** Returns why an external primary blocks the bootstrap (ADOPT-5), or an empty string. */
function whyExternalPrimaryBlocks(context: TransitionContext, draft: DataStoreDraft): string {
  const { name } = draft.dataStore;
  const reports = reportsOf(context, draft);
  const all = [...reports.values()];
  const address = all.find(({ follows: externalPrimary, adoptable }) => externalPrimary && !adoptable)
    ?.follows?.address;
  const chosen = all.find(({ adoptable }) => adoptable);
  if (address === undefined || chosen?.follows) return "";
  const involved = [...reports].flatMap(([member, { adoptable, follows: externalPrimary }]) =>
    adoptable || externalPrimary ? [member] : [],
  );
  return chosen
    ? `${name} has a cluster to adopt, but other members replicate from ${address}: keep either the cluster or those standbys, and cancel the rest, with ${cancelCommands(name, involved, reports)}`
    : `${address} is still the primary of ${name}, and Holdfast replicates from it: "holdfast adopt ${name} --finish" switches over to Holdfast`;
}

/** Retries the bootstrap on the same member, after its claim ended without a commit. */
export function retryBootstrap(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: ObservedLease,
): void {
  const { dataStore, member, local } = draft;
  const { inspection } = local;
  const first = firstMember(context, draft, lease.record.holder);
  draft.waitReason = `${dataStore.name} has no primary yet; ${first?.name} will be the first`;
  if (first?.name !== member || draft.write || local.op || local.fencingOp || !inspection) return;
  const externalReason = whyExternalPrimaryBlocks(context, draft);
  if (externalReason !== "") {
    draft.waitReason = externalReason;
    return;
  }
  const unusableReason = whyDataUnusable(inspection);
  if (unusableReason !== "") {
    draft.waitReason = `${dataStore.name} has no primary yet: ${unusableReason}`;
    return;
  }
  const votes = votesFor(context, draft, lease);
  const hasVotes = isVoteQuorum(votersOn(lease.record, context.state.topology), (host) => votes.has(host));
  if (lease.record.phase !== "vacant" && !hasVotes) return;
  writeLease(context, draft, "claim", {
    ...lease.record,
    epoch: Math.max(lease.record.epoch, diskEpochOf(inspection)) + 1,
    phase: "claimed",
    holder: first.name,
    renewal: 0,
    because: `first start, again: ${lease.record.because}`,
  });
}
