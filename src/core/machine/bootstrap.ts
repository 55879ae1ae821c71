/**
 * Creates the first primary of a data store that has never had one.
 *
 * ADOPT-1. If a member's folder has a cluster to adopt, only that member can become the first primary: `initialize` takes over its
 *     cluster instead of creating an empty one.
 * ADOPT-2. Until then the cluster is not ours. The agent neither starts, seals nor ends it, does not let it follow, and does not arm the
 *     fencer for it.
 * ADOPT-3. The agent takes the cluster over only while the fencer answers, and it acknowledges nothing at first. It is promoted like any
 *     other copy: after the fencer is armed.
 * ADOPT-4. A data store whose cluster was released starts again with the cluster that a person marks for adoption, wherever its old
 *     copies are. Nothing in them is newer, because the release ended their primary in order. They follow the new one like any other
 *     copy.
 * ADOPT-5. A copy of a primary that others run never leads before a person has ordered the handover. Then it is adopted like a cluster in
 *     its folder: `initialize` ends the old primary first. The other copies of that primary count as empty members.
 */

import type { SeenLease } from "../lease/lease.ts";
import { hostOf } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { MemberReport } from "../model/record.ts";
import { isVoteQuorum, votersOn } from "../model/voters.ts";
import { votesFor } from "./claiming.ts";
import { writeLease } from "./lease-write.ts";
import { ownReport, reportsOf } from "./reports.ts";
import { type DataStoreDraft, note, type Transition } from "./turn.ts";

/**
 * FOLLOWER-5: This member becomes the first primary if all members have reported that they are empty, and it is the first of them.
 * Empty members alone prove nothing, since the disks and the lease may have been lost. In that case a person must decide.
 */
export function bootstrap(turn: Transition, draft: DataStoreDraft): void {
  const { dataStore, member } = draft;
  draft.holding = `${dataStore.name} has no primary yet`;
  const first = firstMember(turn, draft);
  const because = whyNotFirst(turn, draft);
  if (because !== "") {
    draft.holding = because;
    return;
  }
  if (!first || first.name !== member || draft.write || turn.state.topology.mode === "observe") return;
  const foreign = draft.local.sight ? whyForeign(draft.local.sight) : "";
  if (foreign !== "") {
    draft.holding = `${dataStore.name} has no primary yet: ${foreign}`;
    return;
  }
  note(turn, "info", dataStore.name, `creating the first primary on ${member}`);
  writeLease(turn, draft, "bootstrap", {
    schema: 1,
    epoch: 1,
    phase: "claimed",
    holder: member,
    renewal: 0,
    basis: 0,
    primary: null,
    durable: { acknowledgements: 0, standbys: [], position: 0, final: false },
    handover: null,
    because: "first start",
  });
}

/** ADOPT-4. False: this member has no cluster to adopt. */
export function adoptAgain(turn: Transition, draft: DataStoreDraft, lease: SeenLease): boolean {
  const { dataStore, member, local } = draft;
  if (!member || local.sight?.adoptable !== true) return false;
  const reports = reportsOf(turn, draft);
  const others = dataStore.members.filter(({ name }) => name !== member);
  const silent = others.filter(({ name }) => (reports.get(name)?.state ?? "unknown") === "unknown");
  const adoptable = dataStore.members.filter(({ name }) => reports.get(name)?.adoptable);
  const foreign = whyForeign(local.sight);
  if (foreign !== "") draft.holding = `${dataStore.name} has no primary: ${foreign}`;
  else if (1 < adoptable.length)
    draft.holding = whyOnlyOne(
      dataStore.name,
      adoptable.map(({ name }) => name),
      reports,
    );
  else if (0 < silent.length)
    draft.holding = `the adoption waits for the agents of all members; no report yet from ${silent.map(hostOf).join(", ")}`;
  else if (turn.state.topology.mode === "observe")
    draft.holding = `${dataStore.name} has no primary, and in mode observe no agent makes one`;
  else if (!draft.write && !local.op && !local.guard) {
    const floors = others.map(({ name }) => reports.get(name)?.floor ?? 0);
    note(turn, "info", dataStore.name, `adopting the cluster of ${member} again`);
    writeLease(turn, draft, "claim", {
      ...lease.record,
      epoch: Math.max(lease.record.epoch, local.sight.floor, ...floors) + 1,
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

function whyOnlyOne(store: string, members: readonly MemberName[], reports: Reports): string {
  return `${members.join(" and ")} have clusters to adopt, but ${store} can start with only one: keep one, and cancel the rest, with ${waysOut(store, members, reports)}`;
}

/** How a person gives each of the members up: a cluster of its host, or the copy of a primary elsewhere. */
function waysOut(store: string, members: readonly MemberName[], reports: Reports): string {
  const ways = members.map((name) => {
    const isCopy = reports.get(name)?.follows !== undefined;
    const command = isCopy ? `adopt ${store} --cancel --member ${name}` : `release ${store}`;
    return `"holdfast ${command}" on the host of ${name}`;
  });
  return ways.join(", ");
}

/** ADOPT-1. `before`: the member that was chosen the last time. */
function firstMember(turn: Transition, draft: DataStoreDraft, before?: MemberName) {
  const promotable = draft.dataStore.members.filter((candidate) => candidate.promotable);
  const reports = reportsOf(turn, draft);
  const adopts = promotable.find(({ name }) => reports.get(name)?.adoptable);
  return adopts ?? promotable.find(({ name }) => name === before) ?? promotable[0];
}

/** Why Holdfast may not start with the data in a member's folder; empty: it may, or the folder is empty. */
export function whyForeign({ state, incarnation, adoptable, follows, problem }: MemberInspection): string {
  // ADOPT-5
  if (follows && !adoptable) return problem || `it follows ${follows.address}, which is still the primary`;
  if (state !== "stopped" || incarnation !== null || (adoptable && problem === "")) return "";
  return problem || "its folder contains a cluster that Holdfast did not create";
}

/** Why no first primary may be created; empty: there never was a primary, and at most one cluster is to be adopted. */
function whyNotFirst(turn: Transition, draft: DataStoreDraft): string {
  const { dataStore, member } = draft;
  const reports = reportsOf(turn, draft);
  const silent: string[] = [];
  const adoptable: MemberName[] = [];
  for (const { name, dataDir, ...place } of dataStore.members) {
    const report = name === member ? ownReport(draft) : reports.get(name);
    if (!report || report.state === "unknown") silent.push(hostOf(place));
    else if (report.adoptable) adoptable.push(name);
    else if (report.follows) continue;
    else if (report.floor > 0 || report.state !== "absent")
      return `the control store has no lease of ${dataStore.name}, but ${name} has data of epoch ${report.floor}: restore the control store. To begin without that data, stop the agent of ${hostOf(place)}, move ${dataDir} and ${dataDir}.holdfast away on its host, and start the agent again`;
  }
  if (silent.length > 0 && adoptable.length > 0)
    return `the adoption waits for the agents of all members; no report yet from ${silent.join(", ")}`;
  if (silent.length > 0)
    return `the first start waits for the agents of all members to report that they are empty; no report yet from ${silent.join(", ")}`;
  const outside = whyOutside(turn, draft);
  if (outside !== "") return outside;
  if (1 < adoptable.length) return whyOnlyOne(dataStore.name, adoptable, reports);
  const routed = turn.state.routing.signed?.table.stores[dataStore.name]?.epoch ?? 0;
  if (draft.leaseRevision === 0 && routed === 0) return "";
  const was = routed > 0 ? `edges sent traffic to it in epoch ${routed}` : "this agent has seen its lease";
  return `the control store has no lease of ${dataStore.name}, and every member is empty, but ${was}: restore the control store and a copy; or, to start empty, stop all agents and edges, and remove this topology's records from the control store and the tables that edges keep`;
}

/** ADOPT-5. Why a primary that others run prevents the first one; empty: it does not. */
function whyOutside(turn: Transition, draft: DataStoreDraft): string {
  const { name } = draft.dataStore;
  const reports = reportsOf(turn, draft);
  const all = [...reports.values()];
  const address = all.find(({ follows, adoptable }) => follows && !adoptable)?.follows?.address;
  const chosen = all.find(({ adoptable }) => adoptable);
  if (address === undefined || chosen?.follows) return "";
  const involved = [...reports].flatMap(([member, { adoptable, follows }]) =>
    adoptable || follows ? [member] : [],
  );
  return chosen
    ? `${name} has a cluster to adopt, but other members follow ${address}: keep the cluster or the copies, and cancel the rest, with ${waysOut(name, involved, reports)}`
    : `${address} is still the primary of ${name}, and Holdfast follows it: "holdfast adopt ${name} --finish" hands its writes over`;
}

/** There has never been a primary, and the member that should have become the first one gave up: the same member tries again. */
export function beginAgain(turn: Transition, draft: DataStoreDraft, lease: SeenLease): void {
  const { dataStore, member, local } = draft;
  const first = firstMember(turn, draft, lease.record.holder);
  draft.holding = `${dataStore.name} has no primary yet; ${first?.name} will be the first`;
  if (first?.name !== member || draft.write || local.op || local.guard || !local.sight) return;
  const outside = whyOutside(turn, draft);
  if (outside !== "") {
    draft.holding = outside;
    return;
  }
  const foreign = whyForeign(local.sight);
  if (foreign !== "") {
    draft.holding = `${dataStore.name} has no primary yet: ${foreign}`;
    return;
  }
  const votes = votesFor(turn, draft, lease);
  const hasVotes = isVoteQuorum(votersOn(lease.record, turn.state.topology), (host) => votes.has(host));
  if (lease.record.phase !== "vacant" && !hasVotes) return;
  writeLease(turn, draft, "claim", {
    ...lease.record,
    epoch: Math.max(lease.record.epoch, local.sight.floor) + 1,
    phase: "claimed",
    holder: first.name,
    renewal: 0,
    because: `first start, again: ${lease.record.because}`,
  });
}
