/**
 * Decides when the leader of the control store should change.
 *
 * Raft keeps a leader whose links have become slow, and every write then crosses those links twice. No lease can be renewed in
 * time, although the other regions are healthy.
 */
import type { SpanMs } from "../time.ts";

export interface StoreMember {
  readonly isLeader: boolean;
  /** The round trip from this agent. It is infinite if the member did not respond. */
  readonly roundTripMs: SpanMs;
}

/** This exceeds the round trip between any two continents. */
const slowAboveMs: SpanMs = 400;
const fasterFactor = 2;

/**
 * Returns the successor of a slow leader, if a majority is much nearer. It is the farthest member of the nearest majority:
 * if only one link is slow, that member is at neither end, so the other end does not move the leader back.
 */
export function successorOfSlowLeader<Member extends StoreMember>(members: readonly Member[]): Member | null {
  const leader = members.find(({ isLeader }) => isLeader);
  if (!leader || leader.roundTripMs <= slowAboveMs) return null;
  const faster = members.filter(({ roundTripMs }) => fasterFactor * roundTripMs < leader.roundTripMs);
  return faster.toSorted((a, b) => a.roundTripMs - b.roundTripMs)[Math.floor(members.length / 2)] ?? null;
}
