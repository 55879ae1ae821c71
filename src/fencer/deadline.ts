/**
 * The deadline of one member: until when it may run, which requests extend that, and in which epochs the fencer fired (killed the
 * member).
 *
 * - FENCER-1. The fencer fires when it is armed and the deadline has passed. A keepalive that is read later is too late, even if it was
 *   sent in time: a process that was frozen finds old keepalives in its socket.
 * - FENCER-2. Epochs never decrease.
 * - FENCER-3. Within an epoch the deadline never moves earlier.
 * - FENCER-4. After it fired in epoch E, the fencer accepts no keepalive for E or lower. Otherwise an agent that was frozen while its
 *   member was killed would wake up and renew the lease of a dead member for ever.
 * - FENCER-5. After it fired, the fencer cannot be armed until all processes of the member are gone.
 * - FENCER-6. The fencer confirms no singleton while the previous primary may still run (EARLY-3).
 */

import type { KeepAliveRequest } from "../core/model/database/keepalive.ts";
import type { Epoch } from "../core/model/id.ts";
import type { InstantMs, SpanMs } from "../core/model/time.ts";

export interface DeadlineState {
  readonly kind: "disarmed" | "armed" | "fired";
  /** Highest epoch that the fencer was ever armed for (FENCER-2). */
  readonly epoch: Epoch;
  readonly deadline: InstantMs;
  /** The highest epoch in which the fencer fired (FENCER-4), or 0 if it never has. */
  readonly firedEpoch: Epoch;
  /** Whether all processes of the member have exited since the fencer fired (FENCER-5). */
  readonly isKillConfirmed: boolean;
  /** The deadline is a guess because the state file was unreadable; the first accepted keepalive may set an earlier one. */
  readonly isGraceDeadline: boolean;
  /** FENCER-6. */
  readonly singletonsAfter?: InstantMs | undefined;
}

export const neverArmed: DeadlineState = {
  kind: "disarmed",
  epoch: 0,
  deadline: Number.NEGATIVE_INFINITY,
  firedEpoch: 0,
  isKillConfirmed: false,
  isGraceDeadline: false,
};

export type DeadlineOutcome =
  | { readonly kind: "accepted"; readonly state: DeadlineState }
  | { readonly kind: "refused"; readonly because: string };

/** FENCER-1. At the deadline itself the member may still run. */
export function isExpired(state: DeadlineState, now: InstantMs): boolean {
  return state.kind === "armed" && state.deadline < now;
}

/** Extends the deadline. If it has expired, the caller must call `fire` first. `aheadMaxMs`: length of the longest lease. */
export function keepAlive(
  state: DeadlineState,
  request: KeepAliveRequest,
  now: InstantMs,
  aheadMaxMs: SpanMs,
): DeadlineOutcome {
  const { epoch, deadline, singletonsAfter = 0 } = request;
  if (isExpired(state, now)) return refuse(`the deadline of epoch ${state.epoch} has passed`);
  if (epoch < 1) return refuse("epochs start at 1");
  if (epoch <= state.firedEpoch) return refuse(`the fencer has fired in epoch ${state.firedEpoch}`);
  if (epoch < state.epoch) return refuse(`the fencer has already seen the later epoch ${state.epoch}`);
  if (state.kind === "fired" && !state.isKillConfirmed) return refuse("the member is still being killed");
  if (deadline <= now)
    return refuse(`the keepalive arrived ${(now - deadline).toFixed(1)} ms after its own deadline`);
  // A deadline of another clock (wall time, another host) would disable the fencer for years.
  if (now + aheadMaxMs < deadline) {
    return refuse(
      `the deadline is ${Math.round(deadline - now)} ms ahead: it does not come from this host's monotonic clock`,
    );
  }
  const isRenewal = state.kind === "armed" && epoch === state.epoch && !state.isGraceDeadline;
  if (isRenewal && deadline < state.deadline) return refuse("the deadline is earlier than the current one");
  return {
    kind: "accepted",
    state: {
      ...state,
      kind: "armed",
      epoch,
      deadline,
      isKillConfirmed: false,
      isGraceDeadline: false,
      singletonsAfter: Math.max(singletonsAfter, state.singletonsAfter ?? 0),
    },
  };
}

/** Returns why a singleton of `epoch` must not start now, or an empty string (SINGLETON-1, FENCER-6). */
export function whyNoSingleton(state: DeadlineState, epoch: Epoch, now: InstantMs): string {
  if (state.kind !== "armed" || state.epoch !== epoch || isExpired(state, now))
    return `the fencer is not armed for epoch ${epoch}`;
  const isEarly = state.singletonsAfter !== undefined && now <= state.singletonsAfter;
  return isEarly ? "the singletons of the previous primary may still run" : "";
}

export function disarm(state: DeadlineState, request: { readonly epoch: Epoch }): DeadlineOutcome {
  if (state.kind === "fired" && !state.isKillConfirmed) return refuse("the member is still being killed");
  // After a failed claim, the fencer may have an epoch that neither the member nor a restored control store knows.
  if (state.kind === "disarmed") return { kind: "accepted", state };
  if (request.epoch < state.epoch)
    return refuse(`the fencer has already seen the later epoch ${state.epoch}`);
  return {
    kind: "accepted",
    state: { ...state, kind: "disarmed", isKillConfirmed: false, isGraceDeadline: false },
  };
}

/** Records that the fencer fires now: keepalives for this epoch are refused from here on (FENCER-4). */
export function fire(state: DeadlineState): DeadlineState {
  return {
    ...state,
    kind: "fired",
    firedEpoch: Math.max(state.firedEpoch, state.epoch),
    isKillConfirmed: false,
    isGraceDeadline: false,
  };
}

export function confirmKill(state: DeadlineState): DeadlineState {
  return { ...state, isKillConfirmed: true };
}

function refuse(because: string): DeadlineOutcome {
  return { kind: "refused", because };
}
