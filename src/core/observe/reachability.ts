/**
 * Chooses which ports of a data store's members an agent probes, and turns the results into its report.
 *
 * Without a fault, only the primary's gate is probed in every round. A probe of the replication port costs PostgreSQL a
 * process, so those begin when the primary has a problem.
 *
 * - A round fails if no response arrives in it, however old the probe. Latency alone is therefore no failure.
 * - Silence is counted in rounds, so a stall of the agent does not count against another host.
 * - REACH-1. A gate that has never responded to this agent is not reported. Neither is one that rejects connections, as it
 *   does at its session limit.
 * - REACH-2. The local gate counts as down six times later if its host was overloaded for much of its silence.
 */
import {
  type MemberPort,
  memberPorts,
  type PortState,
  type ProbeResult,
  type ReachabilityReport,
  unusableAfterMs,
} from "../model/database/reachability.ts";
import type { Epoch, MemberName } from "../model/id.ts";
import type { LeaseProfile } from "../model/profile.ts";
import type { SpanMs } from "../model/time.ts";

export const probeRoundMs: SpanMs = 500;
/** Standbys' gates, and their replication ports that are known to be down, are probed every 5 s. */
const routineRounds = 10;
/** One silent round is a retransmission or a garbage collection. */
const interruptionRounds = 2;
/** After an outage of the whole network, ports respond again up to 2 s apart. */
const recoveryRounds = 4;
/** Results are kept for this many times the limit of silence, which is 30 s by default. */
const memoryFactor = 6;

export interface ProbeFacts {
  readonly profile: LeaseProfile;
  readonly epoch: Epoch;
  readonly members: readonly MemberName[];
  readonly localMember: MemberName | null;
  /** The members whose gates responded before this agent restarted. */
  readonly knownGates: readonly MemberName[];
  /** The member that should admit writers now. It is null during a change of primary. */
  readonly primary: MemberName | null;
  /** Whether some agent reports a problem with the primary's gate. */
  readonly isGateSuspected: boolean;
  /** Whether the primary reports that its commits do not reach enough standbys. */
  readonly isReplicationSuspected: boolean;
}

export interface WatchedPort {
  readonly member: MemberName;
  readonly port: MemberPort;
  /** Whether each recent round had a response, oldest first. Successes before the first failure are stored as one. */
  readonly rounds: readonly boolean[];
  readonly hasResponded: boolean;
  /** In how many rounds of the current silence the host was overloaded. Only the local member has this count. */
  readonly overloadedRounds?: number;
  /** What the agent does in this round. A firewall may pass established connections only, which `reconnect` finds out. */
  readonly action: "none" | "probe" | "reconnect";
}

export interface ReachabilityWatch {
  readonly round: number;
  readonly isSuspicious: boolean;
  readonly ports: readonly WatchedPort[];
  /** The object is replaced only when the report changes. */
  readonly report: ReachabilityReport;
}

/** What the agent has measured since it performed the last round's actions. */
export interface RoundResults {
  readonly elapsedMs: SpanMs;
  resultOf(port: WatchedPort): ProbeResult;
  isHostOverloaded(): boolean;
}

/** Advances by one round. */
export function observeReachability(
  before: ReachabilityWatch | undefined,
  facts: ProbeFacts,
  results: RoundResults,
): ReachabilityWatch {
  const round = before ? before.round + 1 : 0;
  const limit = unusableAfterMs(facts.profile) / probeRoundMs;
  const stateOf = (port: WatchedPort) => judge(port, limit);
  const sampled = (before?.ports ?? portsOf(facts.members)).map((port) => {
    if (port.member === facts.primary && facts.epoch !== before?.report.epoch) return { ...port, rounds: [] };
    if (port.action !== "none") return withResult(port, results, facts, memoryFactor * limit);
    return port.port === "replication" && stateOf(port) === "up" ? { ...port, rounds: [] } : port;
  });
  const isSuspicious =
    facts.isGateSuspected ||
    facts.isReplicationSuspected ||
    sampled.some(({ member, rounds }) => member === facts.primary && interruptionsIn(rounds).length > 0);

  const actionFor = (watched: WatchedPort): WatchedPort["action"] => {
    const { member, port, rounds } = watched;
    const hasFailed = rounds.includes(false);
    if (member === facts.primary)
      return port === "gate" || facts.isReplicationSuspected || hasFailed ? "probe" : "none";
    if (isSuspicious) return before?.isSuspicious ? "probe" : "reconnect";
    if (hasFailed && (port === "gate" || stateOf(watched) !== "down")) return "probe";
    return (port === "gate" || hasFailed) && round % routineRounds === 0 ? "probe" : "none";
  };
  const statesOf = (port: MemberPort) =>
    Object.fromEntries(
      sampled
        .filter((one) => one.port === port && one.rounds.length > 0)
        .map((one) => [one.member, stateOf(one)]),
    );
  const report = { epoch: facts.epoch, gate: statesOf("gate"), replication: statesOf("replication") };
  return {
    round,
    isSuspicious,
    ports: sampled.map((port) => ({ ...port, action: actionFor(port) })),
    report: before && JSON.stringify(before.report) === JSON.stringify(report) ? before.report : report,
  };
}

function portsOf(members: readonly MemberName[]): readonly WatchedPort[] {
  return members.flatMap((member) =>
    memberPorts.map((port) => ({ member, port, rounds: [], hasResponded: false, action: "none" as const })),
  );
}

function withResult(
  watched: WatchedPort,
  results: RoundResults,
  { primary, localMember, knownGates }: ProbeFacts,
  roundsMax: number,
): WatchedPort {
  const { member, port, hasResponded } = watched;
  const result = results.resultOf(watched);
  const wasNeverOpen =
    port === "gate" && result === "silent" && !hasResponded && !knownGates.includes(member);
  if (result === "rejected" || wasNeverOpen) return { ...watched, rounds: [] }; // REACH-1
  const isSuccess = result === "open" || (result === "closed" && member !== primary);
  // Other agents see a starved host as interrupted. Its own agent records that too, which tells overload from the network.
  const wasStarved = member === localMember && interruptionRounds * probeRoundMs < results.elapsedMs;
  const rounds = [...watched.rounds, ...(wasStarved ? [false, false] : []), isSuccess].slice(-roundsMax);
  const isLocalFailure = !isSuccess && member === localMember;
  const overloadedRounds = isLocalFailure
    ? (watched.overloadedRounds ?? 0) + Number(results.isHostOverloaded())
    : 0;
  return {
    ...watched,
    hasResponded: true,
    overloadedRounds,
    rounds: rounds.includes(false) ? rounds : [true],
  };
}

/** Repeated interruptions need only four fifths of `limit`, because TCP's backoff prolongs each one for clients. */
function judge(port: WatchedPort, limit: number): PortState {
  const { rounds } = port;
  const silentRounds = rounds.length - 1 - rounds.lastIndexOf(true);
  if (downAfterRounds(port, limit) <= silentRounds) return "down";
  const interruptions = interruptionsIn(rounds);
  if (interruptions.length === 0) return rounds.includes(true) ? "up" : "failing";
  const total = interruptions.reduce((sum, length) => sum + length, 0);
  if (interruptions.length > 1 && 0.8 * limit <= total) return "unstable";
  return rounds.slice(-recoveryRounds).includes(false) ? "failing" : "recovered";
}

function downAfterRounds({ port, overloadedRounds = 0 }: WatchedPort, limit: number): number {
  // Probes of replication begin when commits have already waited for about 3 s.
  if (port === "replication") return 0.4 * limit;
  return limit / 2 <= overloadedRounds ? memoryFactor * limit : limit; // REACH-2
}

/** The length of each interruption, in rounds. */
function interruptionsIn(rounds: readonly boolean[]): readonly number[] {
  const lengths: number[] = [];
  let length = 0;
  for (const isSuccess of [...rounds, true]) {
    if (isSuccess && interruptionRounds <= length) lengths.push(length);
    length = isSuccess ? 0 : length + 1;
  }
  return lengths;
}
