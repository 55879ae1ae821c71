/**
 * Decides whether a primary that holds its lease is unusable, and which standbys would do better. Leases, proof and fencing do not depend on this.
 *
 * USABLE-1. A primary is unusable if a majority of regions cannot reach its gate, or the port on which commits reach its
 *   standbys, continuously or repeatedly. A gate that fails on its own host fails for all regions, unless one of them reaches it.
 * USABLE-2. High load never triggers a move: the next primary would get the same load. Probes run no SQL, and repeated
 *   interruptions do not count if the primary's own host sees them too, or while a backlog of WAL fills its links.
 * USABLE-3. The primary moves only if that majority reaches the same port of a standby that can take over.
 * USABLE-4. Heavy packet loss causes a failover, and lighter loss a switchover. So does a fault of the gate, if a failover
 *   could lose writes. `voluntary-move.ts` has the move and the limits for each cause.
 * USABLE-5. If the next primary is unusable too, the move did not help. A failover then needs an operator's approval, and a
 *   switchover is subject to those limits.
 * USABLE-6. A primary that holds writes for its RPO is unusable for all regions. If the other regions' standbys cannot reach
 *   it, it switches over to a streaming standby that they do reach.
 */

import type { Lsn } from "../model/database/lsn.ts";
import {
  type MemberPort,
  memberPorts,
  type PortState,
  type ReachabilityReport,
} from "../model/database/reachability.ts";
import { hostOf } from "../model/hosts.ts";
import type { HostName, MemberName } from "../model/id.ts";
import { unresponsiveGateText } from "../model/member-diagnostic.ts";
import { isInAnyScope } from "../model/scope.ts";
import type { LossyLinks } from "../model/status.ts";
import { type Member, membersAndWalCopy } from "../model/topology.ts";
import { isVoteQuorum, majorityOf, type VotersByRegion } from "../model/voters.ts";
import { isSealable, type SuccessorFacts } from "./successors.ts";
import type { Finding, MoveCause } from "./voluntary-move.ts";

export interface Reachability {
  readonly voters: VotersByRegion;
  /** The recent reports, by the host that sent them. */
  readonly reports: ReadonlyMap<HostName, ReachabilityReport>;
}

export interface PrimaryFacts extends Reachability {
  readonly primary: MemberName;
  readonly primaryHost: HostName;
  /** Whether the gate has ignored its own agent's requests for a long time. This also covers a gate that never started. */
  readonly hasUnresponsiveGate: boolean;
  /** Whether fewer standbys stream than commits need. */
  readonly lacksStandbys: boolean;
  /** While writes are held for the RPO, the hosts of the standbys that could release them. Otherwise empty. */
  readonly rpoWaitsFor: readonly HostName[];
  readonly hasWalBacklog: boolean;
  readonly lossyLinks: LossyLinks | undefined;
}

export type Symptom =
  | { readonly kind: "gate-dead" }
  | { readonly kind: "down" | "unstable"; readonly port: MemberPort; readonly from: readonly HostName[] }
  | { readonly kind: "rpo-blocked"; readonly from: readonly HostName[] }
  | { readonly kind: "lossy"; readonly links: LossyLinks };

/** Returns why the primary is unusable, or null if it is usable (USABLE-1, USABLE-2). */
export function findSymptom(facts: PrimaryFacts): Symptom | null {
  const { primary, primaryHost, reports, lossyLinks } = facts;
  const localState = (port: MemberPort) => reports.get(primaryHost)?.[port][primary];
  const isLocallyDead = facts.hasUnresponsiveGate || localState("gate") === "down";
  if (isLocallyDead && hostsThatSee(facts, primary, "gate", ["up", "recovered"]).length === 0)
    return { kind: "gate-dead" };
  // A port that is down comes first, because it demands less of a successor (USABLE-3).
  let flapping: Symptom | null = null;
  for (const port of memberPorts) {
    const local = localState(port) ?? "up";
    // The network does not explain a failure on the primary's own host.
    if (local !== "up" && local !== "recovered") continue;
    const down = hostsThatSee(facts, primary, port, ["down"]);
    // A firewall may block new connections, while the standbys keep streaming over theirs.
    if (isMajorityWithLost(facts, down) && (port === "gate" || facts.lacksStandbys))
      return { kind: "down", port, from: down };
    const unstable = hostsThatSee(facts, primary, port, ["unstable"]);
    const from = [...down, ...unstable];
    if (unstable.length > 0 && isMajority(facts, from) && local === "up" && !facts.hasWalBacklog)
      flapping ??= { kind: "unstable", port, from };
  }
  return flapping ?? findRpoBlock(facts) ?? (lossyLinks ? { kind: "lossy", links: lossyLinks } : null);
}

/** USABLE-6. */
function findRpoBlock(facts: PrimaryFacts): Symptom | null {
  const from = facts.rpoWaitsFor.filter((host) => facts.reports.has(host));
  const cutOff = memberPorts.flatMap((port) => hostsThatSee(facts, facts.primary, port, ["down"]));
  const isBlocked = from.length > 0 && from.every((host) => cutOff.includes(host));
  return isBlocked ? { kind: "rpo-blocked", from } : null;
}

/** Lost regions cannot use the primary either. They count only if a majority remains without them and the primary. */
function isMajorityWithLost(facts: PrimaryFacts, failing: readonly HostName[]): boolean {
  const { voters, reports, primaryHost } = facts;
  const otherRegions = voters.filter((hosts) => !hosts.includes(primaryHost));
  const lost = otherRegions.filter((hosts) => !hosts.some((host) => reports.has(host)));
  const countsLost = failing.length > 0 && majorityOf(voters) <= otherRegions.length - lost.length;
  return isMajority(facts, countsLost ? [...failing, ...lost.flat()] : failing);
}

/** Whether a member would be unusable as the primary, as far as its ports were probed. */
export function isUnreachable(reachability: Reachability, member: MemberName): boolean {
  return memberPorts.some((port) => majoritySees(reachability, member, port, ["down", "unstable"]));
}

export function majoritySees(
  reachability: Reachability,
  member: MemberName,
  port: MemberPort,
  states: readonly PortState[],
): boolean {
  return isMajority(reachability, hostsThatSee(reachability, member, port, states));
}

/** Whether some region fails to reach a member, and no majority reaches it. After the loss of a region, the complaints alone may be no majority. */
export function isDoubtful(reachability: Reachability, member: MemberName): boolean {
  return memberPorts.some(
    (port) =>
      hostsThatSee(reachability, member, port, ["down", "unstable"]).length > 0 &&
      !majoritySees(reachability, member, port, ["up", "recovered"]),
  );
}

/** `position` is the end of the primary's WAL when the symptom began. */
export function usabilityFinding(symptom: Symptom, primaryFacts: PrimaryFacts, position: Lsn): Finding {
  return {
    cause: causeOf(symptom),
    text: describeSymptom(symptom, primaryFacts.primary),
    isBetter: ({ member }, facts) =>
      !isUnreachable(primaryFacts, member.name) && isFreeOf(symptom, member, primaryFacts, facts),
    noneBetterText: "no standby that could take over would do better",
    // A working gate may acknowledge a write until the last moment.
    ...(symptom.kind === "gate-dead" && { finalPosition: position }),
  };
}

function causeOf(symptom: Symptom): MoveCause {
  if (symptom.kind === "lossy") return symptom.links.isHeavy ? "heavy-loss" : "loss";
  if (!("port" in symptom)) return symptom.kind;
  return `${symptom.port}-${symptom.kind === "down" ? "down" : "flaps"}`;
}

/** Whether there is evidence that the symptom would not follow the primary to this member (USABLE-3). */
function isFreeOf(
  symptom: Symptom,
  member: Member,
  reachability: Reachability,
  facts: SuccessorFacts,
): boolean {
  switch (symptom.kind) {
    case "gate-dead":
      return !hostsThatSee(reachability, member.name, "gate", ["failing", "down"]).includes(hostOf(member));
    case "down":
    case "unstable": {
      const good: readonly PortState[] = symptom.kind === "down" ? ["up", "recovered"] : ["up"];
      const reaching = hostsThatSee(reachability, member.name, symptom.port, good);
      const gaining = reaching.filter((host) => symptom.from.includes(host));
      return isMajority(reachability, gaining.length === symptom.from.length ? reaching : gaining);
    }
    case "rpo-blocked": {
      const reaching = hostsThatSee(reachability, member.name, "replication", ["up"]);
      const isStreaming =
        facts.reports.get(member.name)?.streaming === true && !symptom.from.includes(hostOf(member));
      return isStreaming && symptom.from.some((host) => reaching.includes(host));
    }
    case "lossy":
      return hasCleanLinks(member, symptom.links, facts);
    default:
      return symptom satisfies never;
  }
}

/** A move gains nothing if the new primary's commits would have to wait for the old primary's region. */
function hasCleanLinks(member: Member, { clean }: LossyLinks, facts: SuccessorFacts): boolean {
  const { dataStore, drained, reports } = facts;
  const needed =
    dataStore.replication === "synchronous" && !dataStore.survive ? dataStore.acknowledgements : 0;
  const reached = clean.filter(({ from }) => from === hostOf(member)).map(({ to }) => to);
  // A WAL copy is not published while enough members stream, but the next primary can wait for it.
  const standbys = membersAndWalCopy(dataStore).filter(
    (standby) =>
      reached.includes(hostOf(standby)) &&
      (isSealable(facts, standby.name) || reports.get(standby.name)?.streaming),
  );
  const isFit = reports.get(member.name)?.storage?.condition === "ok" && !isInAnyScope(drained, member);
  return isFit && reached.length > 0 && needed <= standbys.length;
}

function describeSymptom(symptom: Symptom, primary: MemberName): string {
  if (symptom.kind === "gate-dead") return unresponsiveGateText(primary);
  if (symptom.kind === "lossy")
    return `the links of ${primary} to all other regions lose about ${symptom.links.lostPercent} % of their packets`;
  if (symptom.kind === "rpo-blocked")
    return `${primary} holds writes for its RPO, and is unreachable from ${symptom.from.toSorted().join(", ")}`;
  const port = symptom.port === "gate" ? "gate" : "replication port";
  const how = symptom.kind === "down" ? "unreachable" : "repeatedly unreachable";
  return `the ${port} of ${primary} is ${how} from ${symptom.from.toSorted().join(", ")}`;
}

function hostsThatSee(
  { reports }: Reachability,
  member: MemberName,
  port: MemberPort,
  states: readonly PortState[],
): readonly HostName[] {
  const hosts: HostName[] = [];
  for (const [host, report] of reports)
    if (states.includes(report[port][member] ?? "unknown")) hosts.push(host);
  return hosts;
}

function isMajority({ voters }: Reachability, hosts: readonly HostName[]): boolean {
  return hosts.length > 0 && isVoteQuorum(voters, (host) => hosts.includes(host));
}
