/** The context of one transition: a mutable draft of the next state, and the commands gathered so far. */

import type { HostName } from "../model/id.ts";
import { type InstantMs, NEVER, type WallMs } from "../model/time.ts";
import type { Command, MemberOp } from "./command.ts";
import type { AgentState, DataStoreState, Draft, HolderState, LocalMemberState } from "./state.ts";

export interface TransitionContext {
  readonly at: InstantMs;
  readonly wall: WallMs;
  readonly state: Draft<AgentState>;
  readonly commands: Command[];
  readonly hasher: Hasher;
}

/** The caller supplies the hash function, because the core imports no libraries. */
export interface Hasher {
  /** SHA-256 of a text, hexadecimal. */
  readonly digest: (text: string) => string;
}

/** The draft of a data store within this transition. */
export type DataStoreDraft = Draft<DataStoreState>;

export function nextId(context: TransitionContext): number {
  return context.state.nextId++;
}

/**
 * Wakes the machine at `at`, or earlier if another step needs that. The caller must then compare the time with the same `at`. To compare
 * an age with a span would round differently, and wake the machine too early again and again.
 */
export function scheduleWakeUp(draft: DataStoreDraft, at: InstantMs): void {
  if (at < draft.wakeAt) draft.wakeAt = at;
}

export function clearWakeUp(draft: DataStoreDraft): void {
  draft.wakeAt = NEVER;
}

export function patchLocal(draft: DataStoreDraft, patch: Partial<LocalMemberState>): void {
  draft.local = { ...draft.local, ...patch };
}

/** Does nothing unless this agent holds the lease. */
export function patchHolderState(draft: DataStoreDraft, patch: Partial<HolderState>): void {
  if (draft.holderState) draft.holderState = { ...draft.holderState, ...patch };
}

/** Stops renewing the lease. `relinquish.ts` then kills the member and writes the lease as vacant. */
export function giveUpLease(draft: DataStoreDraft, reason: string): void {
  patchHolderState(draft, { giveUpReason: reason });
}

export function isGivingUpLease(holderState: HolderState | null): boolean {
  return holderState !== null && holderState.giveUpReason !== "";
}

/** Makes the next heartbeat due now, because other agents wait for a change in this agent's record. */
export function requestHeartbeat(context: TransitionContext): void {
  context.state.heartbeat = { ...context.state.heartbeat, dirty: true };
}

/** Starts an operation on the local member. A fencing operation may run alongside one other operation. */
export function runOp(
  context: TransitionContext,
  draft: DataStoreDraft,
  op: MemberOp,
  timeoutMs: number,
): void {
  if (!draft.member) return;
  const running = { id: nextId(context), op, startedAt: context.at };
  patchLocal(draft, isFencingOp(op) ? { fencingOp: running } : { op: running });
  context.commands.push({ kind: "member", id: running.id, member: draft.member, op, timeoutMs });
}

export function isFencingOp(op: MemberOp): boolean {
  return op.kind === "end" || op.kind === "freeze" || op.kind === "thaw";
}

export function note(
  context: TransitionContext,
  level: "info" | "warning" | "alarm",
  subject: string,
  text: string,
): void {
  context.commands.push({ kind: "note", level, subject, text });
}

/** Whether the agent of `host` has sent a heartbeat recently enough to count as alive. */
export function isAlive(
  context: TransitionContext,
  host: HostName,
  withinMs = context.state.timing.silentMs,
): boolean {
  if (host === context.state.self) return true;
  const agent = context.state.agents[host];
  return agent !== undefined && context.at - agent.seenAt <= withinMs;
}
