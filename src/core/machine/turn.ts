/** The context of one transition, called `turn`: a mutable draft of the next state, and the commands gathered so far. */

import type { HostName } from "../model/id.ts";
import { type InstantMs, NEVER, type WallMs } from "../model/time.ts";
import type { Command, MemberOp } from "./command.ts";
import type { AgentState, DataStoreState, HolderState, LocalMemberState } from "./state.ts";

export type Draft<T> = { -readonly [K in keyof T]: T[K] };

export interface Transition {
  readonly at: InstantMs;
  readonly wall: WallMs;
  readonly state: Draft<AgentState>;
  readonly commands: Command[];
  readonly tools: Tools;
}

/** Pure functions from libraries, passed in because the core has no dependencies. */
export interface Tools {
  /** SHA-256 of a text, hexadecimal. */
  readonly digest: (text: string) => string;
}

/** The draft of a data store within this transition. */
export type DataStoreDraft = Draft<DataStoreState>;

export function nextId(turn: Transition): number {
  return turn.state.nextId++;
}

/**
 * Wakes the machine at `at`, or earlier if another step needs that. The caller must then compare the time with the same `at`. To compare
 * an age with a span would round differently, and wake the machine too early again and again.
 */
export function wakeBy(draft: DataStoreDraft, at: InstantMs): void {
  if (at < draft.wakeAt) draft.wakeAt = at;
}

export function resetWake(draft: DataStoreDraft): void {
  draft.wakeAt = NEVER;
}

export function patchLocal(draft: DataStoreDraft, patch: Partial<LocalMemberState>): void {
  draft.local = { ...draft.local, ...patch };
}

export function patchHolderState(draft: DataStoreDraft, patch: Partial<HolderState>): void {
  if (draft.tenure) draft.tenure = { ...draft.tenure, ...patch };
}

/** Stops renewing the lease. `relinquish.ts` then kills the member and writes the lease as vacant. */
export function giveUpLease(draft: DataStoreDraft, reason: string): void {
  patchHolderState(draft, { over: reason });
}

export function isGivingUp(holderState: HolderState | null): boolean {
  return Boolean(holderState?.over);
}

/** Makes the next heartbeat due now, because other agents wait for a change in this agent's record. */
export function requestHeartbeat(turn: Transition): void {
  turn.state.own = { ...turn.state.own, dirty: true };
}

/** Starts an operation on the local member. A fencing operation may run alongside one other operation. */
export function runOp(turn: Transition, draft: DataStoreDraft, op: MemberOp, timeoutMs: number): void {
  if (!draft.member) return;
  const running = { id: nextId(turn), op, startedAt: turn.at };
  patchLocal(draft, isFencingOp(op) ? { guard: running } : { op: running });
  turn.commands.push({ kind: "member", id: running.id, member: draft.member, op, timeoutMs });
}

export function isFencingOp(op: MemberOp): boolean {
  return op.kind === "end" || op.kind === "freeze" || op.kind === "thaw";
}

export function note(
  turn: Transition,
  level: "info" | "warning" | "alarm",
  subject: string,
  text: string,
): void {
  turn.commands.push({ kind: "note", level, subject, text });
}

/** Whether the agent of `host` has sent a heartbeat recently enough to count as alive. */
export function isAlive(turn: Transition, host: HostName): boolean {
  if (host === turn.state.self) return true;
  const agent = turn.state.agents[host];
  return agent !== undefined && turn.at - agent.seenAt <= turn.state.timing.silentMs;
}
