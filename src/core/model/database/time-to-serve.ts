/**
 * How soon a member could serve as primary: the WAL that it has left to replay, at the rate that its agent measures.
 *
 * SERVE-1. The estimate never enters a proof. It only decides whom to wait for, so a wrong one costs time, but no write.
 */
import { describeSize, describeSpan } from "../primitives/describe.ts";
import type { SpanMs } from "../time.ts";

export interface TimeToServe {
  readonly ms: SpanMs;
  /** The WAL left to replay. */
  readonly walBytes: number;
  /** The member's replay advances, or its agent is starting it. It needs no operator. */
  readonly isAdvancing?: true | undefined;
}

interface Reported {
  readonly timeToServe?: TimeToServe | undefined;
  readonly replay?: { readonly behindBytes: number; readonly heldBy: string } | undefined;
}

/** Replay from memory. Assumed until a rate is measured. */
export const assumedReplayBytesPerMs = (64 * 2 ** 20) / 1000;
/** This much replay finishes while a claim or a switchover is under way. */
const readyWithinMs: SpanMs = 1000;
/** A shorter wait is worth it for a better location, or for a synchronous standby. */
export const delayedFromMs: SpanMs = 3000;

export function timeToServeOf(report: Reported | null | undefined): TimeToServe {
  const walBytes = report?.replay?.behindBytes ?? 0;
  return report?.timeToServe ?? { ms: walBytes / assumedReplayBytesPerMs, walBytes };
}

/** Whether the member may claim the lease, or be the target of a switchover (CLAIM-2). */
export function isReadyToServe(report: Reported | null | undefined): boolean {
  return timeToServeOf(report).ms <= readyWithinMs;
}

/** Whether the member needs so long that other members act without it where they can. */
export function isDelayed(report: Reported | null | undefined): boolean {
  return delayedFromMs < timeToServeOf(report).ms;
}

/** 0 unless the member is delayed, and one more for each doubling. Small differences do not override the other criteria of a ranking. */
export function delayClass(report: Reported | undefined): number {
  return Math.max(0, Math.ceil(Math.log2(timeToServeOf(report).ms / delayedFromMs)));
}

/** `160 MiB of WAL (about 80 s)` */
export function describeBacklog(report: Reported | null | undefined): string {
  const { walBytes, ms } = timeToServeOf(report);
  return `${describeSize(walBytes)} of WAL (about ${describeSpan(Math.ceil(ms / 1000) * 1000)})`;
}

/** A message without the figures of `describeBacklog`, which change too often to log each change. */
export function withoutBacklog(text: string): string {
  return text.replace(/\d+ [MG]iB of WAL \(about [^)]*\)/g, "");
}
