/**
 * State outside PostgreSQL that follows a data store's primary, such as uploads or a queue. Each member's host has a copy, which a
 * command of the team watches and moves.
 *
 * STATE-1. A planned change stops the primary only after the target's copies have everything. Otherwise it is refused.
 * STATE-2. A failover does not wait for a copy. The lease records how much each may lack.
 * STATE-3. Edges hold the clients of the state from before its last synchronization until the new primary's copies are promoted.
 */
import type { Epoch } from "../id.ts";
import type { MemberDiagnostic } from "../member-diagnostic.ts";
import { describeNames, describeSpan } from "../primitives/describe.ts";
import type { SpanMs } from "../time.ts";

export interface FollowingState {
  /** The command's name in each host's allow list. */
  readonly name: string;
  readonly maxLagMs: SpanMs;
  readonly syncTimeoutMs: SpanMs;
  /** Set if `rejoin` copies only once, and must be repeated with this pause. */
  readonly rejoinEveryMs?: SpanMs;
  /** Set if every copy takes writes and has all of them, so that the state is only watched. */
  readonly replicatesItself?: true;
}

/**
 * What edges hold (STATE-3). `requests`: those of `primary-only` services, while the ones in flight finish. `routes`: TCP routes too.
 * `promotion`: both, until the new primary's copies are promoted.
 */
export type StateHold = "requests" | "routes" | "promotion";

/** By name: the maximum age of the writes that a copy may lack, or null if that is unknown. */
export type StateLoss = Readonly<Record<string, SpanMs | null>>;

/** By name: the last epoch that began without all writes of that state. */
export type StateFailovers = Readonly<Record<string, Epoch>>;

type HasState = { readonly followingState?: readonly FollowingState[] | undefined };
type HasRemarks = { readonly remarks?: readonly MemberDiagnostic[] | undefined } | null | undefined;

/** The state that a change of primary must move. */
export function movedState({ followingState = [] }: HasState): readonly FollowingState[] {
  return followingState.filter(({ replicatesItself }) => !replicatesItself);
}

/** The longest time for which a planned change holds the clients of the state, before it moves the primary. */
export function stateSyncTimeoutMs(store: HasState): SpanMs {
  return Math.max(0, ...movedState(store).map(({ syncTimeoutMs }) => syncTimeoutMs));
}

/** The code of a copy's diagnostic. `starting`: the copy has had its role for a few seconds only. */
export type CopyHealth = "healthy" | "starting" | "behind" | "failing";

export const copyPrefix = "state-copy-";

export const copyKey = (name: string) => `${copyPrefix}${name}`;

export function copyOf(member: HasRemarks, name: string): MemberDiagnostic | undefined {
  return member?.remarks?.find(({ key }) => key === copyKey(name));
}

/** Whether a copy on the member's host is behind or failing. */
export function hasUnhealthyCopy(member: HasRemarks): boolean {
  return (member?.remarks ?? []).some(
    ({ key, code }) => key.startsWith(copyPrefix) && (code === "behind" || code === "failing"),
  );
}

/** What would be lost if this member took over now without a last synchronization. */
export function stateLossOn(member: HasRemarks, states: readonly FollowingState[]): StateLoss {
  return Object.fromEntries(states.map(({ name }) => [name, copyOf(member, name)?.lagMs ?? null]));
}

/** For example: "up to the last 10 s of uploads, and an unknown amount of valkey". */
export function describeStateLoss(loss: StateLoss): string {
  const entries = Object.entries(loss);
  return [...Map.groupBy(entries, ([, maxMs]) => maxMs)]
    .map(([maxMs, group]) => {
      const amount = maxMs === null ? "an unknown amount" : `up to the last ${describeSpan(maxMs)}`;
      return `${amount} of ${describeNames(group.map(([name]) => name))}`;
    })
    .join(" and ");
}
