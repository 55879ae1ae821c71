/**
 * The one policy for every move away from a running primary. Detectors (such as `storage.ts` and `usability.ts`) return findings, and
 * `decideMove` chooses the successor and applies the proof, the mode and the limits that `rules` lists for the cause.
 *
 * MOVE-1. The primary moves only if a standby can take over, and would not have the same fault.
 * MOVE-2. A failover stops the primary, and with it reads. So it starts only when the successor may claim the lease: with a proof,
 *   and in mode `auto` or after an operator's approval.
 * MOVE-3. No automatic move loses an acknowledged write.
 * MOVE-4. A switchover needs mode `auto` and `storageFailover.onSlow`. An approval overrides the mode, the setting and the limits
 *   of a failover, but starts no switchover.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { StorageMove, StoragePolicy } from "../model/database/storage.ts";
import type { MemberName, RegionName } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { targetName } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import type { PolicyMode } from "../model/topology.ts";
import { hasProof, type Successor, type SuccessorFacts, successorsOf } from "./successors.ts";

export interface MoveFacts extends SuccessorFacts {
  readonly policy: StoragePolicy;
  readonly mode: PolicyMode;
  /** Whether the other hosts alone have enough votes. */
  readonly hasVotes: boolean;
  /** The moves of the last 24 hours. */
  readonly moves: readonly Pick<StorageMove, "cause" | "ageMs">[];
  readonly isApproved: boolean;
}

export type MoveCause = keyof typeof rules;

/** What a detector found wrong with the primary. */
export interface Finding {
  readonly cause: MoveCause;
  readonly text: string;
  /** Whether there is evidence that this standby would not have the same fault (MOVE-1). */
  readonly isBetter: (standby: Successor, facts: SuccessorFacts) => boolean;
  /** Says that no standby is better. */
  readonly noneBetterText: string;
  /** Continues `text` with the measurements of the chosen standby. */
  readonly comparison?: (standby: Successor) => string;
  /** The end of all acknowledged writes, if the primary cannot acknowledge more. */
  readonly finalPosition?: Lsn;
  /** Whether the fault began so long after the last move that this move has helped. */
  readonly hasLastMoveHelped?: boolean;
  /** How long ago the primary took over in a failover, if the hold-down counts from that (BUSY-2). */
  readonly tookOverAgoMs?: SpanMs;
}

export type MoveDecision =
  /** `successors` are the members that justify the failover. */
  | { readonly kind: "fail-over"; readonly because: string; readonly successors: readonly MemberName[] }
  | {
      readonly kind: "switch-over";
      readonly to: RegionName;
      readonly member: MemberName;
      readonly because: string;
    }
  /** `awaitsApproval` is set if an operator's approval would start a failover. */
  | {
      readonly kind: "hold";
      readonly code: MoveBlocker;
      readonly because: string;
      readonly awaitsApproval?: true;
    };

export interface Move {
  readonly cause: MoveCause;
  readonly decision: MoveDecision;
}

export type MoveBlocker =
  | "off"
  | "no-better-target"
  | "no-takeover"
  | "would-lose-writes"
  | "did-not-help"
  | "mode"
  | "hold-down"
  | "daily-limit";

type Blocker = readonly [code: MoveBlocker, why: string];

interface Rule {
  /**
   * When the move is a switchover, which needs the gate to drain the sessions and replication to send the last WAL.
   * `if-asynchronous`: if a failover could lose writes. `as-fallback`: unless an automatic failover is allowed.
   */
  readonly switchover: "never" | "if-asynchronous" | "as-fallback" | "always";
  /** The field of `storageFailover` that turns an automatic failover off. */
  readonly setting?: "onStall" | "onSlow";
  /**
   * What limits automatic failovers. `storage-moves`: the hold-down and the daily limit, for which only moves because of
   * storage count. `probation`: the previous primary was unusable too (USABLE-5).
   */
  readonly limit?: "storage-moves" | "probation";
  /** The hold-down and the daily limit prevent a switchover only if the last move did not help. */
  readonly isOutage?: true;
  /** The primary cannot be killed, so its lease must expire by a vote (STORAGE-6). */
  readonly needsVotes?: true;
}

/** The most serious cause comes first. */
const rules = {
  "disk-full": { switchover: "never" },
  "gate-dead": { switchover: "never", limit: "probation" },
  "gate-down": { switchover: "if-asynchronous", limit: "probation", isOutage: true },
  "replication-down": { switchover: "never", limit: "probation" },
  stalled: { switchover: "never", setting: "onStall", limit: "storage-moves", needsVotes: true },
  unresponsive: { switchover: "never" },
  // Rare flaps take long to add up, so their late finding does not show that the last move helped.
  "gate-flaps": { switchover: "if-asynchronous", setting: "onSlow", limit: "probation" },
  "replication-flaps": { switchover: "never", setting: "onSlow", limit: "probation" },
  "rpo-blocked": { switchover: "always", isOutage: true },
  "heavy-loss": { switchover: "as-fallback", setting: "onSlow", limit: "probation" },
  loss: { switchover: "always" },
  slow: { switchover: "always" },
} as const satisfies Readonly<Record<string, Rule>>;

/** Whether no client can write until the primary has moved. */
export function stopsWrites({ cause }: Move): boolean {
  return "isOutage" in rules[cause];
}

const causes = Object.keys(rules);
const kinds: readonly MoveDecision["kind"][] = ["fail-over", "switch-over", "hold"];

/** Prefers a failover to a switchover, that to a hold, and then the more serious cause. Returns null without a finding. */
export function chooseMove(findings: readonly Finding[], facts: MoveFacts): Move | null {
  const rank = ({ cause, decision }: Move) =>
    kinds.indexOf(decision.kind) * causes.length + causes.indexOf(cause);
  const moves = findings.map((finding) => ({ cause: finding.cause, decision: decideMove(finding, facts) }));
  return moves.sort((a, b) => rank(a) - rank(b))[0] ?? null;
}

export function decideMove(finding: Finding, facts: MoveFacts): MoveDecision {
  const { dataStore } = facts;
  const rule: Rule = rules[finding.cause];
  const successors = successorsOf(facts).filter((standby) => finding.isBetter(standby, facts));
  const [best] = successors;
  if (!best) return hold(finding.text, ["no-better-target", finding.noneBetterText]);
  const because = `${finding.text}${finding.comparison?.(best) ?? ""}`;
  const impossible = blockTakeover(rule, facts);
  const forbidden = blockAutomaticFailover(rule, finding, successors, facts);

  const isSwitchover = {
    never: false,
    "if-asynchronous": dataStore.replication === "asynchronous" && best.report.streaming,
    "as-fallback": impossible !== null || forbidden !== null,
    always: true,
  }[rule.switchover];
  if (isSwitchover) {
    const moves = rule.isOutage && finding.hasLastMoveHelped ? [] : facts.moves;
    // MOVE-4
    const blocker = blockByPolicy(facts, "onSlow") ?? blockByLimits(facts.policy, moves);
    if (!blocker) return { kind: "switch-over", to: best.member.region, member: best.member.name, because };
    const command = `holdfast switchover ${dataStore.name} --to ${targetName(dataStore, best.member)}`;
    return hold(because, blocker, `; to switch over, run: ${command}`);
  }

  if (impossible) return hold(because, impossible);
  if (forbidden && !facts.isApproved)
    return {
      ...hold(because, forbidden, `; to fail over, run: holdfast approve ${dataStore.name}`),
      awaitsApproval: true,
    };
  return { kind: "fail-over", because, successors: successors.map(({ member }) => member.name) };
}

function hold(finding: string, [code, why]: Blocker, advice = "") {
  return { kind: "hold", code, because: `${finding}; the primary stays: ${why}${advice}` } as const;
}

/** Why no standby could claim the lease, even after an approval (MOVE-2). */
function blockTakeover({ needsVotes }: Rule, facts: MoveFacts): Blocker | null {
  if (!hasProof(facts))
    return ["no-takeover", "too few standbys respond to prove that no write would be lost"];
  return needsVotes && !facts.hasVotes
    ? ["no-takeover", "too few other regions can vote for a failover"]
    : null;
}

/** Why a failover needs an operator's approval (MOVE-2, MOVE-3). */
function blockAutomaticFailover(
  { setting, limit }: Rule,
  { finalPosition = Number.POSITIVE_INFINITY, tookOverAgoMs = Number.POSITIVE_INFINITY }: Finding,
  successors: readonly Successor[],
  facts: MoveFacts,
): Blocker | null {
  const hasAllWrites = successors.some(({ report }) => finalPosition <= report.position);
  if (facts.dataStore.replication === "asynchronous" && !hasAllWrites)
    return ["would-lose-writes", "a failover would lose the writes that no standby has"];
  const blocker = blockByPolicy(facts, setting);
  if (blocker) return blocker;
  if (tookOverAgoMs < facts.policy.holdDownMs)
    return [
      "hold-down",
      `it took over less than ${describeSpan(facts.policy.holdDownMs)} ago, so the cause may follow the primary`,
    ];
  if (limit === "probation" && facts.lease.abandoned)
    return ["did-not-help", "the previous primary was unusable too, so a move did not help"];
  // A stall is an outage, which an earlier move for a fault of the network must not prolong.
  const storageMoves = facts.moves.filter(({ cause }) => cause !== "unusable");
  return limit === "storage-moves" ? blockByLimits(facts.policy, storageMoves) : null;
}

function blockByPolicy({ mode, policy }: MoveFacts, setting: Rule["setting"]): Blocker | null {
  if (setting && !policy[setting]) return ["off", `storageFailover.${setting} is off`];
  if (mode !== "auto") return ["mode", `the mode is ${mode}`];
  return null;
}

function blockByLimits(policy: StoragePolicy, moves: MoveFacts["moves"]): Blocker | null {
  const moveAgesMs = moves.map(({ ageMs }) => ageMs);
  if (policy.perDayMax <= moveAgesMs.length)
    return ["daily-limit", `the limit of ${policy.perDayMax} such moves in 24 hours is reached`];
  if (moveAgesMs.some((ageMs) => ageMs < policy.holdDownMs))
    return ["hold-down", `the last such move was less than ${describeSpan(policy.holdDownMs)} ago`];
  return null;
}
