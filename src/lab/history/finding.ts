/** The possible findings, and the verdict on a whole history. */
import { describe, type Operation } from "./operation.ts";

export type FindingKind =
  /** A write was acknowledged, and is missing in the end. */
  | "lost-write"
  /** A write was requested once, and is stored twice. */
  | "doubled-write"
  /** A read at the primary misses a write that was acknowledged before the read was sent; later reads have it. */
  | "stale-read"
  /** A read returned a value that was never written. */
  | "never-written"
  /** A read returned a refused write, which should have had no effect. */
  | "failed-write-read"
  /** Two reads contradict each other: no single list can explain both. */
  | "split-order"
  /** No order of the operations explains all answers, and none of the simpler kinds applies. */
  | "not-linearizable"
  /** The sum of a bank's snapshot differs from the opening sum. */
  | "sum-changed"
  | "overdrawn"
  /** An acknowledgement has a lower epoch than one that a client had seen before. */
  | "epoch-went-down"
  /** Two members acknowledged in one epoch. */
  | "epoch-shared"
  /** Two members acknowledged at the same time. */
  | "overlap";

export interface Finding {
  readonly kind: FindingKind;
  /** The object's key. Empty if the finding concerns the whole history. */
  readonly key: string;
  readonly because: string;
  /** Numbers of the operations that contradict one another, ordered by sending. */
  readonly witness: readonly number[];
}

/** `unknown`: the search reached its limit, or there was nothing to judge. It is no success. */
export type Verdict = "valid" | "invalid" | "unknown";

export interface Checked {
  readonly verdict: Verdict;
  readonly findings: readonly Finding[];
  /** Why the verdict is unknown. Otherwise empty. */
  readonly because: string;
  readonly steps: number;
}

export function finding(
  kind: FindingKind,
  key: string,
  what: string,
  witness: readonly Operation[],
): Finding {
  const inOrder = [...witness].sort((a, b) => a.sentAt - b.sentAt || a.number - b.number);
  const shown = inOrder.slice(0, shownMax).map(describe);
  if (inOrder.length > shownMax) shown.push(`and ${inOrder.length - shownMax} more`);
  return {
    kind,
    key,
    because: [what, ...shown].join("\n  "),
    witness: inOrder.map(({ number }) => number),
  };
}

/** Most operations in a witness. A longer list would be a log. */
const shownMax = 12;

export function found(findings: readonly Finding[], steps = 0): Checked {
  return { verdict: findings.length === 0 ? "valid" : "invalid", findings, because: "", steps };
}
