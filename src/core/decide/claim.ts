/**
 * Decides whether the local member may take over a data store now.
 *
 * A claim needs all of these: a lease that is vacant, or has expired for a majority of regions at exactly this revision; a
 * sealed local member; proof that it has every acknowledged write (`proof.ts`); permission (jurisdiction, policy mode,
 * `promotable`); and no better candidate that is about to claim.
 *
 * CLAIM-1. A member with corrupt pages counts in the proofs of others. It takes over itself only if an operator accepts data
 *   loss and no intact member is sealed. The last primary is an exception, because it already served with that corruption: it
 *   ranks last, and takes over if no other member has a proof.
 * CLAIM-2. A member claims only when its replay is about to end, so the first one that can serve takes over, even the last
 *   primary. No candidate waits for a delayed member, except for writes that only that member has (SERVE-1).
 * CLAIM-3. Of the standbys with every write, those on a better host go first (`hostRank`), such as one in the last primary's
 *   region. The others wait briefly, so that it can be sealed and fetch the last commits that it missed (PROOF-8).
 * CLAIM-5. The rank decides, not the speed of an agent. A candidate's wait for better ones starts when they have everything
 *   that a claim needs. A claim that may lose writes waits longer, for each responding standby that has or may have more of
 *   them. Every wait is bounded, because a responding agent may be unable to claim.
 */

import { describeBacklog, isDelayed, isReadyToServe } from "../model/database/time-to-serve.ts";
import { hostOfMember } from "../model/hosts.ts";
import type { Epoch, HostName, MemberName, Revision } from "../model/id.ts";
import type { PendingDecision } from "../model/pending-decision.ts";
import { forcedFailoverCommand } from "../model/pending-decision.ts";
import { compareCandidates, hostRank, type RankingFacts } from "../model/promotion.ts";
import { abandonedPrimaryOf, diskEpochOf, isSealedAt, type MemberReport } from "../model/record.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { type PolicyMode, whyNotPermitted } from "../model/topology.ts";
import { countVotes, majorityOf, type VotersByRegion } from "../model/voters.ts";
import {
  type FetchedWal,
  prove,
  type SealedMember,
  sealedMembers,
  trustedMembers,
  withFetchedWal,
} from "./proof.ts";
import type { RpoFacts } from "./within-rpo.ts";
import { proofFor } from "./within-rpo.ts";

/** A standby with more writes gets this many times `candidateDelayMs` to take over, which is about two leases (CLAIM-5). */
const delaysForNewerWrites = 6;

export interface ClaimFacts extends RpoFacts, Omit<RankingFacts, "lease"> {
  readonly revision: Revision;
  readonly mode: PolicyMode;
  /** The local member. */
  readonly member: MemberName;
  /** WAL that the local member fetched after its seal (PROOF-8), or null. */
  readonly fetchedWal: FetchedWal | null;
  /** Whether the local member's replay has stopped advancing. A promotion then either completes it, or ends in a restart. */
  readonly isReplayStalled?: boolean;
  /** Hosts that vote on this lease (VOTER-2). */
  readonly voters: VotersByRegion;
  /** Voters that saw the lease expire at `revision`. */
  readonly votes: ReadonlySet<HostName>;
  /** Hosts without a recent heartbeat. Their members cannot take over. */
  readonly silent: ReadonlySet<HostName>;
  /** When this agent first saw the lease expired or vacant. */
  readonly leaseEndedAt: InstantMs;
  /** When the last vote, seal or approval arrived. A better candidate could not start its takeover earlier (CLAIM-5). */
  readonly evidenceAt: InstantMs;
  /** The earliest time for a takeover that loses writes within the RPO (SURVIVE-4). */
  readonly lossAllowedAt: InstantMs;
  /** Whether every host of the last primary's region is silent, so that such a takeover need not wait (SURVIVE-4). */
  readonly isRegionLost?: boolean;
  readonly now: InstantMs;
  /** How long each candidate waits for the one ranked before it. */
  readonly candidateDelayMs: SpanMs;
  /** An operator's approval of the failover or acceptance of data loss, or null. */
  readonly approval: { readonly request: string; readonly allowDataLoss: boolean } | null;
}

export type ClaimDecision =
  /** `dataLoss` is null if no write is lost. Its `maxMs` bounds the age of the lost writes, and is absent if there is no known bound. */
  | {
      readonly kind: "claim";
      readonly epoch: Epoch;
      readonly dataLoss: { readonly maxMs?: SpanMs } | null;
      readonly because: string;
    }
  /** `pendingDecision` is the operator action that would unblock the failover. */
  | {
      readonly kind: "hold";
      readonly because: string;
      readonly until: InstantMs | null;
      readonly pendingDecision?: PendingDecision;
    };

export function decideClaim(facts: ClaimFacts): ClaimDecision {
  const { lease, dataStore, member, now } = facts;
  const hold = (because: string, until: InstantMs | null = null): ClaimDecision => ({
    kind: "hold",
    because,
    until,
  });
  const awaitOperator = (because: string, pendingDecision: PendingDecision): ClaimDecision => ({
    kind: "hold",
    because,
    until: null,
    pendingDecision,
  });

  if (lease.phase === "released") return hold(lease.because);
  if (lease.phase === "unknown")
    return hold(
      "a newer version wrote the lease in a phase that this version does not know: upgrade this agent",
    );
  if (lease.phase !== "vacant") {
    const needed = majorityOf(facts.voters);
    const votes = countVotes(facts.voters, (host) => facts.votes.has(host));
    if (votes < needed)
      return hold(
        `${votes} of ${facts.voters.length} regions voted that the lease of epoch ${lease.epoch} has expired, ${needed} are needed`,
      );
  }
  const forbiddenReason = whyNotPermitted(dataStore, facts.regions, member);
  if (forbiddenReason) return hold(forbiddenReason);
  const damagedReason = whyDamaged(facts, member);
  if (damagedReason) return awaitOperator(damagedReason, { kind: "loss", awaits: hostsWithoutSeal(facts) });

  const acceptsLoss = facts.approval?.allowDataLoss === true;
  const trustedBeforeFetch = trustedMembers(lease, facts.sealRevision, facts.reports);
  const trusted = facts.fetchedWal
    ? withFetchedWal(trustedBeforeFetch, member, facts.fetchedWal)
    : trustedBeforeFetch;
  const highestEpoch = highestKnownEpoch(facts);
  const outdatedReason = whyOutdated(facts, highestEpoch);
  // If no eligible member is trusted, an operator may accept any sealed member.
  const usesTrustedOnly =
    !acceptsLoss || (outdatedReason === "" && trusted.some((sealed) => canBePromoted(facts, sealed.member)));
  const sealedList = usesTrustedOnly ? trusted : sealedMembers(facts.sealRevision, facts.reports);
  // Only trusted members count in the proof, even if data loss is accepted. The last primary's disk may have been rolled
  // back.
  const proof = proofFor(facts, trusted, member);
  const forced = acceptsLoss && sealedList.some((sealed) => sealed.member === member);
  const replayReason = facts.isReplayStalled ? "" : whyNotReplayed(facts, member);
  if (proof.kind === "unproven" && !forced) {
    if (replayReason && isProvableByFetch(facts, trusted)) {
      const reason = whyApprovalNeeded(facts, member, replayReason);
      return reason ? awaitOperator(reason, { kind: "approval", awaits: [] }) : hold(replayReason);
    }
    const { text, suggestsDataLoss } = adviceWithoutProof(facts, trusted);
    const because = `${proof.because}; ${text}`;
    return suggestsDataLoss
      ? awaitOperator(because, { kind: "loss", awaits: hostsWithoutSeal(facts) })
      : hold(because);
  }

  if (outdatedReason && !forced)
    return awaitOperator(
      `the control store is outdated: ${outdatedReason}; restore a newer snapshot of the store, or accept the loss of writes: ${forcedFailoverCommand(dataStore.name, lease.epoch)}`,
      { kind: "loss", awaits: [] },
    );

  const approvalReason = whyApprovalNeeded(facts, member, proof.because);
  if (approvalReason) return awaitOperator(approvalReason, { kind: "approval", awaits: [] });

  // The target of a switchover has all WAL, or soon will. It goes first, even before its seal is reported.
  const handoverTarget = lease.handover?.to;
  const handoverUntil = facts.leaseEndedAt + 2 * facts.candidateDelayMs;
  if (
    handoverTarget !== undefined &&
    handoverTarget !== member &&
    now < handoverUntil &&
    !isDelayed(facts.reports.get(handoverTarget)) &&
    whyNotEligible(facts, handoverTarget) === ""
  )
    return hold(
      `waiting for ${handoverTarget}, the target of the planned change, to take over`,
      handoverUntil,
    );

  if (replayReason) return hold(replayReason);

  const isAcceptedLoss = proof.kind === "unproven" || outdatedReason !== "";
  const maxMs = proof.kind === "proven" ? proof.lossMaxMs : undefined;
  const earliestAt =
    maxMs === undefined || facts.isRegionLost
      ? facts.leaseEndedAt + (isAcceptedLoss ? facts.candidateDelayMs : 0)
      : Math.max(facts.lossAllowedAt, facts.evidenceAt + facts.candidateDelayMs);
  if (now < earliestAt)
    return hold("waiting for other members that may have more of the latest writes", earliestAt);

  const preferred = handoverTarget === member ? undefined : preferredCandidate(facts, trusted);
  const preferredUntil = facts.evidenceAt + 2 * facts.candidateDelayMs;
  if (preferred && now < preferredUntil)
    return hold(`waiting for ${preferred} to take over, because its location is preferred`, preferredUntil);

  const provenLoss = maxMs === undefined ? possibleLoss(facts) : { maxMs };
  const dataLoss = isAcceptedLoss ? {} : provenLoss;
  const waitsFrom = Math.max(earliestAt, facts.evidenceAt);
  const unsealed = dataLoss && unsealedCandidate(facts, sealedList, usesTrustedOnly);
  const unsealedUntil = waitsFrom + delaysForNewerWrites * facts.candidateDelayMs;
  if (unsealed && now < unsealedUntil)
    return hold(`waiting for ${unsealed} to report which writes it has`, unsealedUntil);

  const ranked = rank(facts, sealedList, trusted);
  const replaying = dataLoss && replayingWithMoreWrites(facts, ranked);
  if (replaying)
    return hold(`waiting for the member with the most writes: ${whyNotReplayed(facts, replaying)}`);
  const claimAt = waitsFrom + delayForBetterCandidates(facts, ranked, dataLoss !== null);
  if (now < claimAt) return hold(`${ranked[0]?.member} is a better candidate`, claimAt);

  const why = outdatedReason === "" ? proof.because : `the control store is outdated: ${outdatedReason}`;
  return {
    kind: "claim",
    epoch: highestEpoch + 1,
    dataLoss,
    because: isAcceptedLoss
      ? `request ${facts.approval?.request} accepts the loss of writes: ${why}`
      : proof.because,
  };
}

/** How long the local member leaves to the candidates that rank before it (CLAIM-5). */
function delayForBetterCandidates(
  facts: ClaimFacts,
  ranked: readonly SealedMember[],
  mayLoseWrites: boolean,
): SpanMs {
  const index = ranked.findIndex(({ member }) => member === facts.member);
  const savesWrites = ({ member, position }: SealedMember) =>
    mayLoseWrites && position !== ranked[index]?.position && isRespondingStandby(facts, member);
  // CLAIM-2. A restart in place keeps the location, so a primary that only crashed waits for no replay at all.
  const restartsInPlace = facts.lease.primary?.member === facts.member && !abandonedPrimaryOf(facts.lease);
  const getsTurn = ({ member }: SealedMember) =>
    restartsInPlace ? isReadyToServe(facts.reports.get(member)) : !isDelayed(facts.reports.get(member));
  const delays = ranked
    .slice(0, index)
    .filter(getsTurn)
    .reduce((sum, better) => sum + (savesWrites(better) ? delaysForNewerWrites : 1), 0);
  return delays * facts.candidateDelayMs;
}

/** Finds a better candidate that still replays, and whose newer writes the local member has not fetched (SERVE-1). */
function replayingWithMoreWrites(facts: ClaimFacts, ranked: readonly SealedMember[]): MemberName | undefined {
  const index = ranked.findIndex(({ member }) => member === facts.member);
  const ownPosition = Math.max(ranked[index]?.position ?? 0, facts.fetchedWal?.position ?? 0);
  return ranked
    .slice(0, index)
    .find(
      ({ member, position }) =>
        ownPosition < position &&
        isRespondingStandby(facts, member) &&
        !isReadyToServe(facts.reports.get(member)),
    )?.member;
}

/** Finds a responding standby that may turn out to be the better candidate once its seal arrives (CLAIM-5). */
function unsealedCandidate(
  facts: ClaimFacts,
  sealedList: readonly SealedMember[],
  usesTrustedOnly: boolean,
): MemberName | undefined {
  const candidates = usesTrustedOnly
    ? standbysAndFollowers(facts.lease.durable).map(({ member }) => member)
    : [...facts.reports.keys()];
  return candidates.find(
    (member) =>
      isRespondingStandby(facts, member) &&
      whyNotEligible(facts, member) === "" &&
      !isSealedAt(facts.reports.get(member), facts.sealRevision) &&
      !sealedList.some((sealed) => sealed.member === member),
  );
}

function isRespondingStandby({ dataStore, reports, overdue }: ClaimFacts, member: MemberName): boolean {
  return reports.get(member)?.state === "standby" && !overdue.has(hostOfMember(dataStore, member) ?? "");
}

/** Finds a responding standby on a better host that may still obtain a proof (CLAIM-3, CLAIM-4). */
function preferredCandidate(facts: ClaimFacts, trusted: readonly SealedMember[]): MemberName | undefined {
  const { lease } = facts;
  return standbysAndFollowers(lease.durable).find(({ member }) => {
    if (hostRank(facts, facts.member) <= hostRank(facts, member)) return false;
    if (whyNotEligible(facts, member) || whyApprovalNeeded(facts, member, "")) return false;
    if (isDelayed(facts.reports.get(member))) return false;
    // A late agent's seal can arrive before its heartbeat. Sealed asynchronous standbys are ranked by position instead.
    if (trusted.some((sealed) => sealed.member === member)) return lease.durable.acknowledgements > 0;
    return isRespondingStandby(facts, member);
  })?.member;
}

/** Writes that may be lost despite a proof, because the last primary acknowledged them without waiting for a standby. */
function possibleLoss({ lease, member, dataStore, reports }: ClaimFacts): { readonly maxMs?: SpanMs } | null {
  if (lease.durable.final || !lease.primary || lease.primary.member === member) return null;
  if (dataStore.replication === "asynchronous") return { maxMs: dataStore.rpoMs };
  const asyncCommits = reports.get(lease.primary.member)?.early ?? [];
  return asyncCommits.length > 0 ? {} : null;
}

/**
 * Returns why the policy mode requires an operator's approval, or an empty string. The last primary needs none, or every
 * crash would become an outage. Neither does the target of a switchover.
 */
function whyApprovalNeeded(facts: ClaimFacts, member: MemberName, proof: string): string {
  const { mode, lease, approval, dataStore } = facts;
  if (mode === "auto" || approval || lease.handover?.to === member || lease.primary?.member === member)
    return "";
  const command = `holdfast approve ${dataStore.name}`;
  switch (mode) {
    case "observe":
      return `mode observe: ${member} may not take over without an operator (${proof}); to promote it, run: ${command}`;
    case "advise":
      return `mode advise: ${member} can take over (${proof}); to promote it, run: ${command}`;
    case "approve":
      // The message names no member, because each agent would name its own.
      return `waiting for approval to promote the standby with the most writes; run: ${command}`;
    default:
      return mode satisfies never;
  }
}

/**
 * Advises the operator when the local member has no proof. Data loss is not suggested while running or starting members may still prove
 * that nothing is lost.
 */
function adviceWithoutProof(
  facts: ClaimFacts,
  trusted: readonly SealedMember[],
): { readonly text: string; readonly suggestsDataLoss: boolean } {
  const { lease, dataStore, reports } = facts;
  const command = `to accept the loss of writes, run: ${forcedFailoverCommand(dataStore.name, lease.epoch)}`;
  const published = [...lease.durable.standbys, ...(lease.primary ? [lease.primary] : [])];
  const awaited = published.flatMap(({ member, incarnation }) => {
    const report = reports.get(member);
    const host = hostOfMember(dataStore, member) ?? "";
    const isReachable = report?.incarnation === incarnation && !facts.silent.has(host);
    // A member that is sealed but not trusted will provide no further evidence.
    const hasReported =
      isSealedAt(report, facts.sealRevision) || trusted.some((sealed) => sealed.member === member);
    const isAwaited = isReachable && !hasReported;
    return isAwaited ? [{ member, position: report.position, state: report.state }] : [];
  });
  const running = awaited.filter(({ state }) => state === "standby");
  const names = (sealedList: typeof awaited) => sealedList.map(({ member }) => member).join(" and ");
  const wait = (text: string) => ({ text, suggestsDataLoss: false });
  if (isProvable(facts, trusted)) return wait("another member has more WAL, and may take over");
  // The last report of a primary that has crashed precedes its restart.
  const starting = awaited.filter(({ member, state }) =>
    state === "primary" ? lease.phase === "vacant" : reports.get(member)?.timeToServe?.isAdvancing,
  );
  // Until a member is sealed, its WAL may end anywhere up to the newest write.
  const mayBeProvableWith = (members: typeof awaited) => {
    const atBest = [...new Set(members)].map(({ member }) => ({ member, position: Number.MAX_SAFE_INTEGER }));
    const all = [...atBest, ...trusted];
    return members.length > 0 && (isProvable(facts, all) || isProvableByFetch(facts, all));
  };
  const sealing = running.filter((one) => !starting.includes(one) || isReadyToServe(reports.get(one.member)));
  if (mayBeProvableWith(sealing)) return wait(`waiting for ${names(sealing)} to report which writes it has`);
  if (mayBeProvableWith([...running, ...starting])) {
    const each = starting.map(({ member }) =>
      isReadyToServe(reports.get(member))
        ? `${member} to start`
        : `${member} to replay ${describeBacklog(reports.get(member))}`,
    );
    return wait(`waiting for ${each.join(", and for ")}`);
  }
  const walCopy = trusted.find((sealed) => sealed.member === dataStore.walCopy?.name);
  if (walCopy && facts.fetchedWal === null)
    return {
      text: `${walCopy.member} has newer WAL, which ${facts.member} could not fetch; if that remains impossible, ${command}`,
      suggestsDataLoss: true,
    };
  if (isProvable(facts, [...trusted, ...awaited]))
    return {
      text: `waiting for ${names(awaited)} to come back; if that is impossible, ${command}`,
      suggestsDataLoss: true,
    };
  return { text: command, suggestsDataLoss: true };
}

/** Hosts of the last primary and the published standbys whose seals are missing, or whose agents are silent. */
function hostsWithoutSeal({
  lease,
  dataStore,
  sealRevision,
  reports,
  silent,
}: ClaimFacts): readonly HostName[] {
  const published = [...(lease.primary ? [lease.primary] : []), ...lease.durable.standbys];
  const hosts = published.flatMap(({ member }) => {
    const host = hostOfMember(dataStore, member);
    const hasLiveSeal = isSealedAt(reports.get(member), sealRevision) && !silent.has(host ?? "");
    return host === undefined || hasLiveSeal ? [] : [host];
  });
  return [...new Set(hosts)];
}

function isProvable(facts: ClaimFacts, sealedList: readonly SealedMember[]): boolean {
  const { lease, dataStore } = facts;
  const isAsynchronous = dataStore.replication === "asynchronous";
  return sealedList.some(
    ({ member }) =>
      whyNotPermitted(facts.dataStore, facts.regions, member) === "" &&
      prove(lease, sealedList, member, isAsynchronous).kind === "proven",
  );
}

/** Whether the local member would have a proof with the WAL of the member or WAL copy that has the most (PROOF-8). */
function isProvableByFetch({ lease, member }: ClaimFacts, trusted: readonly SealedMember[]): boolean {
  const [source] = trusted;
  if (!source) return false;
  const fetched = withFetchedWal(trusted, member, { from: source.member, position: source.position });
  return prove(lease, fetched, member).kind === "proven";
}

/** CLAIM-2. Returns an empty string if the member's replay is about to end. */
function whyNotReplayed({ reports }: ClaimFacts, name: MemberName): string {
  const report = reports.get(name);
  if (isReadyToServe(report)) return "";
  const blockedBy = report?.replay?.heldBy ?? "";
  const backlogText = `${name} must replay ${describeBacklog(report)} before it can take over`;
  return blockedBy === "" ? backlogText : `${backlogText}; the replay is blocked by ${blockedBy}`;
}

/** Returns why the member may not become primary, or an empty string. */
function whyNotEligible(facts: ClaimFacts, name: MemberName): string {
  return whyNotPermitted(facts.dataStore, facts.regions, name) || whyDamaged(facts, name);
}

/** Returns why page corruption prevents the member from taking over, or an empty string (CLAIM-1). */
function whyDamaged(facts: ClaimFacts, name: MemberName): string {
  const { lease, reports } = facts;
  if (!reports.get(name)?.damaged || lease.primary?.member === name) return "";
  const isIntact = ({ member }: SealedMember) =>
    !reports.get(member)?.damaged && canBePromoted(facts, member);
  const hasIntact = trustedMembers(lease, facts.sealRevision, reports).some(isIntact);
  if (facts.approval?.allowDataLoss === true && !hasIntact) return "";
  return `the data of ${name} is damaged, so an undamaged member must take over; if there is none, accept the loss of writes: ${forcedFailoverCommand(facts.dataStore.name, lease.epoch)}`;
}

/**
 * Whether the member is a running, permitted standby with a live agent. One that became unreachable after its seal cannot
 * take over.
 */
function canBePromoted(facts: ClaimFacts, name: MemberName): boolean {
  const host = hostOfMember(facts.dataStore, name) ?? "";
  const isLiveStandby = facts.reports.get(name)?.state === "standby" && !facts.silent.has(host);
  return isLiveStandby && whyNotPermitted(facts.dataStore, facts.regions, name) === "";
}

/**
 * Ranks the candidates, best first: the target of a switchover, then the order of `compareCandidates`. The last primary
 * follows other proven members, because it has just failed. Unproven members come last, highest epoch first: extra WAL from
 * an older epoch may belong to a diverged timeline.
 */
function rank(
  facts: ClaimFacts,
  sealedList: readonly SealedMember[],
  trusted: readonly SealedMember[],
): SealedMember[] {
  const handoverTarget = facts.lease.handover?.to;
  const highestEpoch = highestKnownEpoch(facts);
  const proofs = new Map(sealedList.map(({ member }) => [member, proofFor(facts, trusted, member)]));
  const isLossBounded = [...proofs.values()].some(
    (proof) => proof.kind === "proven" && proof.lossMaxMs !== undefined,
  );
  const isProven = ({ member }: SealedMember) =>
    whyOutdated({ ...facts, member }, highestEpoch) === "" && proofs.get(member)?.kind === "proven";
  const mayClaim = (sealed: SealedMember) =>
    whyNotEligible(facts, sealed.member) === "" &&
    whyApprovalNeeded(facts, sealed.member, "") === "" &&
    (isProven(sealed) || facts.approval?.allowDataLoss === true);
  const score = (sealed: SealedMember) => {
    if (!isProven(sealed)) return 3;
    if (sealed.member === handoverTarget) return 0;
    return sealed.member === facts.lease.primary?.member ? 2 : 1;
  };
  const diskEpoch = (sealed: SealedMember) =>
    isProven(sealed) ? highestEpoch : diskEpochOf(facts.reports.get(sealed.member));
  const mayLackWrites = (sealed: SealedMember) =>
    isLossBounded || !isProven(sealed) || facts.dataStore.replication === "asynchronous";
  const eligible = sealedList.filter((sealed) => sealed.member === facts.member || mayClaim(sealed));
  return eligible.sort(
    (a, b) =>
      score(a) - score(b) || diskEpoch(b) - diskEpoch(a) || compareCandidates(facts, a, b, mayLackWrites(a)),
  );
}

/** Returns the evidence from members' disks that the control store was rolled back, or an empty string. */
function whyOutdated({ lease, member, reports }: ClaimFacts, highestEpoch: Epoch): string {
  if (lease.epoch < highestEpoch)
    return `it records epoch ${lease.epoch}, but a member was already primary of epoch ${highestEpoch}`;
  // The last primary has every write, whichever standbys were published (PROOF-2).
  if (lease.primary === null || lease.primary.member === member) return "";
  const published = lease.durable.publication ?? 0;
  const onDisk = highestSavedPublication(reports, lease.primary.epoch);
  if (onDisk <= published) return "";
  return `it records version ${published} of the replication quorum of epoch ${lease.primary.epoch}, but a member has saved version ${onDisk}`;
}

/** The highest publication number of `epoch` that any member has on disk, or 0. */
export function highestSavedPublication(
  reports: ReadonlyMap<MemberName, MemberReport>,
  epoch: Epoch,
): number {
  let highestNumber = 0;
  for (const { floor: diskEpoch, publication } of reports.values())
    if (diskEpoch === epoch) highestNumber = Math.max(highestNumber, publication ?? 0);
  return highestNumber;
}

/** Includes the epochs on members' disks, so that SAFE-3 holds after the control store is restored from an older snapshot. */
function highestKnownEpoch(facts: ClaimFacts): Epoch {
  let highestEpoch = facts.lease.epoch;
  for (const report of facts.reports.values()) highestEpoch = Math.max(highestEpoch, diskEpochOf(report));
  return highestEpoch;
}
