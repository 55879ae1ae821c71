/**
 * Decides whether the member beside this agent may take over a data store now.
 *
 * A claim needs all of these: a lease that has ended (vacant, or expired for a majority of regions at exactly this revision), a
 * sealed copy of its own, the proof that this copy has every acknowledged write (see `proof.ts`), permission (jurisdiction,
 * policy mode, promotable), and no better candidate that is about to claim.
 *
 * CLAIM-1. A damaged copy counts for the proof of others, but does not take over, unless a person accepts the loss of writes and
 *     no undamaged copy is sealed. The last primary is an exception, because it led with its damage before: it is the last
 *     candidate, and takes over if no other copy has the proof.
 * CLAIM-2. A copy takes over only after it has replayed its WAL: with much left, the promotion would take too long. Of two copies
 *     with the same proof, the one with less to replay goes first.
 * CLAIM-3. Of the copies with every write, those in the region of the last primary go first. Other regions wait a moment, in which
 *     such a neighbour is sealed and fetches the last commits that it has missed (PROOF-8).
 */

import type { Ask } from "../model/ask.ts";
import { hostOfCopy } from "../model/hosts.ts";
import type { Epoch, HostName, MemberName, RegionName, Revision } from "../model/id.ts";
import { describeSize } from "../model/primitives/describe.ts";
import { compareCandidates, hasMuchToReplay, isAvoided, placeRank } from "../model/promotion.ts";
import type { MemberReport } from "../model/record.ts";
import { publishedCopies } from "../model/survival.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { type PolicyMode, whyNotPermitted } from "../model/topology.ts";
import { countVotes, type Electorate, majorityOf } from "../model/voters.ts";
import { prove, type SealedCopy, sealedCopies, type TakenWal, trustedCopies, withTaken } from "./proof.ts";
import type { RpoFacts } from "./within-rpo.ts";
import { proofFor } from "./within-rpo.ts";

export interface ClaimFacts extends RpoFacts {
  readonly revision: Revision;
  readonly mode: PolicyMode;
  /** The member beside this agent. */
  readonly member: MemberName;
  /** PROOF-8. null: our member has taken over none. */
  readonly taken: TakenWal | null;
  /** How long the store takes for a write from a host; not there: not known. */
  readonly storeMs: ReadonlyMap<HostName, SpanMs>;
  /** Hosts that vote on this lease (VOTER-2). */
  readonly voters: Electorate;
  /** Those of them whose agents saw the lease expire at `revision`. */
  readonly votes: ReadonlySet<HostName>;
  /** Hosts whose agents are silent: their copies cannot take over. */
  readonly silent: ReadonlySet<HostName>;
  /** Regions that people have drained: of copies of the same worth, theirs take over last. */
  readonly drained: ReadonlySet<RegionName>;
  /** CLAIM-4. */
  readonly unsuited: ReadonlySet<RegionName>;
  /** Since when the lease has been over for us. */
  readonly overSince: InstantMs;
  /** When the last vote or seal arrived. Only then could a better placed copy begin to take over (CLAIM-3). */
  readonly evidenceAt: InstantMs;
  /** From when a takeover may lose writes within the RPO (SURVIVE-4). */
  readonly rpoFrom: InstantMs;
  readonly now: InstantMs;
  /** How long the second best waits for the best, and so on. */
  readonly patienceMs: SpanMs;
  /** A person has approved this claim, or accepted loss (break-glass); null: nobody has. */
  readonly approval: { readonly request: string; readonly allowDataLoss: boolean } | null;
}

export type ClaimDecision =
  /** `loses`: writes that the epoch may begin without; null: none. `maxMs`: how old they are at most; absent: nobody knows. */
  | {
      readonly kind: "claim";
      readonly epoch: Epoch;
      readonly loses: { readonly maxMs?: SpanMs } | null;
      readonly because: string;
    }
  /** `asks`: what a person could decide now. */
  | {
      readonly kind: "hold";
      readonly because: string;
      readonly until: InstantMs | null;
      readonly asks?: Ask;
    };

export function decideClaim(facts: ClaimFacts): ClaimDecision {
  const { lease, dataStore, member, now } = facts;
  const hold = (because: string, until: InstantMs | null = null): ClaimDecision => ({
    kind: "hold",
    because,
    until,
  });
  const ask = (because: string, asks: Ask): ClaimDecision => ({ kind: "hold", because, until: null, asks });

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
  const forbidden = whyNotPermitted(dataStore, facts.regions, member);
  if (forbidden) return hold(forbidden);
  const damaged = whyDamaged(facts, member);
  if (damaged) return ask(damaged, { kind: "loss", awaits: awaitedBy(facts) });

  const acceptsLoss = facts.approval?.allowDataLoss === true;
  const alone = trustedCopies(lease, facts.basis, facts.reports);
  const trusted = facts.taken ? withTaken(alone, member, facts.taken) : alone;
  const highest = highestFloor(facts);
  const outdated = whyOutdated(facts, highest);
  // If no eligible copy is trusted, a person may accept any sealed copy.
  const isEnough = !acceptsLoss || (outdated === "" && trusted.some((copy) => couldLead(facts, copy.member)));
  const copies = isEnough ? trusted : sealedCopies(facts.basis, facts.reports);
  // What a person takes beyond the trusted ones proves nothing, the last primary's least of all: it may have been put back.
  const proof = proofFor(facts, trusted, member);
  const forced = acceptsLoss && copies.some((copy) => copy.member === member);
  if (proof.kind === "unproven" && !forced) {
    const { text, mayAccept } = whatHelps(facts, trusted);
    const because = `${proof.because}; ${text}`;
    return mayAccept ? ask(because, { kind: "loss", awaits: awaitedBy(facts) }) : hold(because);
  }

  if (outdated && !forced)
    return ask(
      `the control store is outdated: ${outdated}; restore a newer copy of it, or accept the loss of writes: holdfast failover ${dataStore.name} --allow-data-loss`,
      { kind: "loss", awaits: [] },
    );

  const unasked = whyUnasked(facts, member, proof.because);
  if (unasked) return ask(unasked, { kind: "approval", awaits: [] });

  // Whom a handover names has everything, or is about to: it gets its turn before its copy is even seen to be sealed.
  const named = lease.handover?.to;
  const namedUntil = facts.overSince + 2 * facts.patienceMs;
  if (named !== undefined && named !== member && now < namedUntil && whyNotEligible(facts, named) === "")
    return hold(`the planned change gives ${named} the first turn`, namedUntil);

  const replaying = whyNotReplayed(facts, member);
  if (replaying) return hold(replaying);

  const isAccepted = proof.kind === "unproven" || outdated !== "";
  const maxMs = proof.kind === "proven" ? proof.lossMaxMs : undefined;
  const from =
    maxMs === undefined
      ? facts.overSince + (isAccepted ? facts.patienceMs : 0)
      : Math.max(facts.rpoFrom, facts.evidenceAt + facts.patienceMs);
  if (now < from) return hold("waiting for other copies that may have lost less", from);

  const preferred = named === member ? undefined : betterPlaced(facts, trusted);
  const preferredUntil = facts.evidenceAt + 2 * facts.patienceMs;
  if (preferred && now < preferredUntil)
    return hold(`${preferred} is in a better place, and has the first turn`, preferredUntil);

  const better = rank(facts, copies, trusted).indexOf(member);
  const turnAt = from + better * facts.patienceMs;
  if (better > 0 && now < turnAt)
    return hold(`${rank(facts, copies, trusted)[0]} is a better candidate`, turnAt);

  const why = outdated === "" ? proof.because : `the control store is outdated: ${outdated}`;
  return {
    kind: "claim",
    epoch: highest + 1,
    loses: isAccepted ? {} : maxMs === undefined ? lossBy(facts) : { maxMs },
    because: isAccepted
      ? `request ${facts.approval?.request} accepts the loss of writes: ${why}`
      : proof.because,
  };
}

/** CLAIM-3, CLAIM-4: a responding copy in a better place, which may still get the proof. */
function betterPlaced(facts: ClaimFacts, trusted: readonly SealedCopy[]): MemberName | undefined {
  const { dataStore, lease, unsuited } = facts;
  const rankOf = (member: MemberName) => placeRank(dataStore, lease, unsuited, member);
  return publishedCopies(lease.durable).find(({ member }) => {
    if (rankOf(facts.member) <= rankOf(member) || isAvoided(facts, member, facts.reports.get(member)))
      return false;
    if (whyNotEligible(facts, member) !== "") return false;
    // A seal arrives before the heartbeat of an agent that was late. Among asynchronous copies only its position matters then.
    if (trusted.some((copy) => copy.member === member)) return lease.durable.acknowledgements > 0;
    return (
      facts.reports.get(member)?.state === "standby" &&
      !facts.overdue.has(hostOfCopy(dataStore, member) ?? "")
    );
  })?.member;
}

/** What a proven copy may lack all the same: writes that its last primary acknowledged without waiting for it. */
function lossBy({ lease, member, dataStore, reports }: ClaimFacts): { readonly maxMs?: SpanMs } | null {
  if (lease.durable.final || !lease.primary || lease.primary.member === member) return null;
  if (dataStore.replication === "asynchronous") return { maxMs: dataStore.rpoMs };
  return reports.get(lease.primary.member)?.early?.length ? {} : null;
}

/**
 * What the mode keeps from happening unasked: that another member leads. Who led last goes on where it can, or each crash would
 * be an outage; and whom a person named, or approves of, may begin in every mode.
 */
function whyUnasked(facts: ClaimFacts, member: MemberName, proof: string): string {
  const { mode, lease, approval, dataStore } = facts;
  if (mode === "auto" || approval || lease.handover?.to === member || lease.primary?.member === member)
    return "";
  const order = `holdfast approve ${dataStore.name}`;
  switch (mode) {
    case "observe":
      return `mode observe: ${member} may not take over without an operator (${proof}); to promote it, run: ${order}`;
    case "advise":
      return `mode advise: ${member} can take over (${proof}); to promote it, run: ${order}`;
    case "approve":
      // Each agent would name its own member.
      return `waiting for approval to promote the standby with the most writes; run: ${order}`;
    default:
      return mode satisfies never;
  }
}

/**
 * Where nothing can be proven for `member`: whether other copies may yet do it, or only a person can decide. Nobody is advised to
 * accept a loss while those who are awaited may show that there is none.
 */
function whatHelps(
  facts: ClaimFacts,
  trusted: readonly SealedCopy[],
): { readonly text: string; readonly mayAccept: boolean } {
  const { lease, dataStore, reports } = facts;
  const order = `to accept the loss of writes, run: holdfast failover ${dataStore.name} --allow-data-loss`;
  const known = [...lease.durable.standbys, ...(lease.primary ? [lease.primary] : [])];
  const there = known.flatMap(({ member, incarnation }) => {
    const report = reports.get(member);
    const host = hostOfCopy(dataStore, member) ?? "";
    const isThere = report?.incarnation === incarnation && !facts.silent.has(host);
    // A copy that is sealed and not trusted has nothing more to tell.
    const hasTold = report?.seal?.basis === facts.basis || trusted.some((copy) => copy.member === member);
    const isAwaited = isThere && !hasTold;
    return isAwaited ? [{ member, position: report.position, state: report.state }] : [];
  });
  const running = there.filter(({ state }) => state === "standby");
  const names = (copies: typeof there) => copies.map(({ member }) => member).join(" and ");
  const wait = (text: string) => ({ text, mayAccept: false });
  if (isProvable(facts, trusted)) return wait("another copy has more, and may take over");
  const source = trusted.find((copy) => copy.member === dataStore.walCopy?.name);
  if (source && facts.taken === null)
    return {
      text: `${source.member} has more, which ${facts.member} could not take over; if it never can, ${order}`,
      mayAccept: true,
    };
  if (isProvable(facts, [...trusted, ...running]))
    return wait(`waiting for ${names(running)} to report which writes it has`);
  if (isProvable(facts, [...trusted, ...there]))
    return {
      text: `waiting for ${names(there)} to come back; if that is impossible, ${order}`,
      mayAccept: true,
    };
  return { text: order, mayAccept: true };
}

/** Hosts whose copy for which commits waited, or whose former primary, cannot be sealed now. */
function awaitedBy({ lease, dataStore, basis, reports, silent }: ClaimFacts): readonly HostName[] {
  const known = [...(lease.primary ? [lease.primary] : []), ...lease.durable.standbys];
  const hosts = known.flatMap(({ member }) => {
    const host = hostOfCopy(dataStore, member);
    const isThere = reports.get(member)?.seal?.basis === basis && !silent.has(host ?? "");
    return host === undefined || isThere ? [] : [host];
  });
  return [...new Set(hosts)];
}

function isProvable(facts: ClaimFacts, copies: readonly SealedCopy[]): boolean {
  const { lease, dataStore } = facts;
  const isAsynchronous = dataStore.replication === "asynchronous";
  return copies.some(
    ({ member }) =>
      whyNotPermitted(facts.dataStore, facts.regions, member) === "" &&
      prove(lease, copies, member, isAsynchronous).kind === "proven",
  );
}

/** CLAIM-2. Empty: it has, or nearly. */
function whyNotReplayed({ reports }: ClaimFacts, name: MemberName): string {
  const { behindBytes = 0, heldBy = "" } = reports.get(name)?.replay ?? {};
  if (!hasMuchToReplay(behindBytes)) return "";
  const left = `${name} has every write, but must replay ${describeSize(behindBytes)} of WAL before it can take over`;
  return heldBy === "" ? left : `${left}; the replay is blocked by ${heldBy}`;
}

/** Why `member` may not lead at all; empty when it may. */
function whyNotEligible(facts: ClaimFacts, name: MemberName): string {
  return whyNotPermitted(facts.dataStore, facts.regions, name) || whyDamaged(facts, name);
}

/** CLAIM-1. */
function whyDamaged(facts: ClaimFacts, name: MemberName): string {
  const { lease, reports } = facts;
  if (!reports.get(name)?.damaged || lease.primary?.member === name) return "";
  const isWhole = ({ member }: SealedCopy) => !reports.get(member)?.damaged && couldLead(facts, member);
  const hasWhole = trustedCopies(lease, facts.basis, reports).some(isWhole);
  if (facts.approval?.allowDataLoss === true && !hasWhole) return "";
  return `the copy of ${name} is damaged, so an undamaged one must take over; if there is none, accept the loss of writes: holdfast failover ${facts.dataStore.name} --allow-data-loss`;
}

/** Its agent is heard of, and it is there: what was sealed once, and is out of reach since, helps nobody. */
function couldLead(facts: ClaimFacts, name: MemberName): boolean {
  const host = hostOfCopy(facts.dataStore, name) ?? "";
  const isThere = facts.reports.get(name)?.state === "standby" && !facts.silent.has(host);
  return isThere && whyNotPermitted(facts.dataStore, facts.regions, name) === "";
}

/**
 * Members that could claim, best first: the one that a handover names, then in the order of `compareCandidates`.
 *
 * The last primary comes last where a copy of the same worth exists: it has just failed. Copies that may lack writes come after all others,
 * those that knew the latest epoch first: what an older one has beyond the others may be a history of its own.
 */
function rank(
  facts: ClaimFacts,
  copies: readonly SealedCopy[],
  trusted: readonly SealedCopy[],
): MemberName[] {
  const order = facts.dataStore.members.map((member) => member.name);
  const named = facts.lease.handover?.to;
  const highest = highestFloor(facts);
  const proofs = new Map(copies.map(({ member }) => [member, proofFor(facts, trusted, member)]));
  const isBounded = [...proofs.values()].some(
    (proof) => proof.kind === "proven" && proof.lossMaxMs !== undefined,
  );
  const isProven = ({ member }: SealedCopy) =>
    whyOutdated({ ...facts, member }, highest) === "" && proofs.get(member)?.kind === "proven";
  const claims = (copy: SealedCopy) =>
    whyNotEligible(facts, copy.member) === "" &&
    whyUnasked(facts, copy.member, "") === "" &&
    (isProven(copy) || facts.approval?.allowDataLoss === true);
  const score = (copy: SealedCopy) => {
    if (!isProven(copy)) return 3;
    if (copy.member === named) return 0;
    return copy.member === facts.lease.primary?.member ? 2 : 1;
  };
  const floor = (copy: SealedCopy) =>
    isProven(copy) ? highest : (facts.reports.get(copy.member)?.floor ?? 0);
  const candidate = (copy: SealedCopy) => ({
    place: placeRank(facts.dataStore, facts.lease, facts.unsuited, copy.member),
    mayLose: isBounded || !isProven(copy) || facts.dataStore.replication === "asynchronous",
    isAvoided: isProven(copy) && !isBounded && isAvoided(facts, copy.member, facts.reports.get(copy.member)),
    replayBytes: facts.reports.get(copy.member)?.replay?.behindBytes,
    position: copy.position,
    storeMs: facts.storeMs.get(hostOfCopy(facts.dataStore, copy.member) ?? "") ?? 0,
  });
  const able = copies.filter((copy) => copy.member === facts.member || claims(copy));
  return able
    .sort(
      (a, b) =>
        score(a) - score(b) ||
        floor(b) - floor(a) ||
        compareCandidates(candidate(a), candidate(b)) ||
        order.indexOf(a.member) - order.indexOf(b.member),
    )
    .map((copy) => copy.member);
}

/** Why the store is not to be believed: members' own disks know of more. Empty: nothing says so. */
function whyOutdated({ lease, member, reports }: ClaimFacts, highest: Epoch): string {
  if (lease.epoch < highest)
    return `it knows epoch ${lease.epoch}, but a member was already primary of epoch ${highest}`;
  // The last primary's own copy has it all, whichever others were to have it (PROOF-2).
  if (lease.primary === null || lease.primary.member === member) return "";
  const published = lease.durable.publication ?? 0;
  const remembered = rememberedPublication(reports, lease.primary.epoch);
  if (remembered <= published) return "";
  return `it knows publication ${published} of epoch ${lease.primary.epoch}, but a member remembers publication ${remembered}`;
}

/** The last publication of the primary of `epoch` that any member remembers; 0: none. */
export function rememberedPublication(reports: ReadonlyMap<MemberName, MemberReport>, epoch: Epoch): number {
  let last = 0;
  for (const { floor, publication } of reports.values())
    if (floor === epoch) last = Math.max(last, publication ?? 0);
  return last;
}

/** SAFE-3, also when the store was restored from an older snapshot: the floors on the members' own disks count. */
function highestFloor(facts: ClaimFacts): Epoch {
  let highest = facts.lease.epoch;
  for (const report of facts.reports.values()) highest = Math.max(highest, report.floor);
  return highest;
}
