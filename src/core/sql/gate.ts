/**
 * Decides from its orders and the clock what a gate may forward. This is the guard of LEASE-7, without sockets.
 *
 * - GATE-1. The clock overrides every order: after `holdAt` nothing passes, and after `cutAt` every session ends.
 * - GATE-2. The gate refuses an order below the highest epoch that it has seen. An order with a higher epoch ends the sessions of the lower.
 * - A gate starts `closed`, and forwards nothing before an order opens it (TABLE-4, fail-closed).
 * - GATE-4. During a drain only sessions with something under way may continue, and only as long as GATE-1 allows.
 * - GATE-5. `login` forwards only the messages of a log-in. So a member that is promoted but not committed yet can learn who its clients
 *   are, while they learn nothing from it.
 * - GATE-6. An order with `readsUntil` holds for the RPO: from `holdAt` until then, logins and reads pass, but no response that may
 *   acknowledge a write.
 * - GATE-7. With `fencesAtHold`, another member may take over as soon as the gate holds everything (SHORT-1), so TCP routes stop then.
 *   Every session keeps its connection and its locks until `cutAt`, and continues if a later order arrives before that.
 * - GATE-8. Until `locksAfter`, a session at the previous primary may still rely on a lock. So no request passes that may take an
 *   advisory lock, or an explicit row or table lock. No later order shortens that wait.
 */
import type { Epoch } from "../model/id.ts";
import { type InstantMs, NEVER } from "../model/time.ts";
import type { GateMode } from "../model/traffic/data-plane.ts";

export interface GateState {
  /** Highest epoch seen in an order or a table. */
  readonly epoch: Epoch;
  readonly mode: GateMode;
  readonly draining: boolean;
  readonly holdAt: InstantMs;
  readonly cutAt: InstantMs;
  /** GATE-6. Set if writes are held before `holdAt`. */
  readonly writeHold?: { readonly from: InstantMs; readonly frozenAt: InstantMs };
  /** GATE-7. */
  readonly fencesAtHold?: true;
  /** GATE-8. */
  readonly locksAfter?: InstantMs | undefined;
}

/** The part of a port's `GateOrder` that the rules need. */
export interface GateCommand {
  readonly epoch: Epoch;
  readonly mode: GateMode;
  readonly holdAt: InstantMs;
  readonly cutAt: InstantMs;
  readonly readsUntil?: InstantMs | undefined;
  /** With `readsUntil`: since when PostgreSQL blocks all synchronous commits. Absent unless that is confirmed. */
  readonly frozenAt?: InstantMs | undefined;
  readonly fencesAtHold?: boolean | undefined;
  /** With `fencesAtHold`: any successor obeys GATE-8. An agent of 0.9.0 does not ensure that, so its gate closes all sessions instead. */
  readonly keepsLocks?: boolean | undefined;
  readonly locksAfter?: InstantMs | undefined;
}

/** What a gate forwards. `pass`: everything. `finish`: only work in progress (a drain). `hold`: nothing. `cut`: it closes all sessions. */
export type ForwardingMode = "pass" | "finish" | "hold" | "cut";

export const closedGate: GateState = { epoch: 0, mode: "closed", draining: false, holdAt: 0, cutAt: 0 };

export type GateOutcome =
  | { readonly kind: "refused"; readonly because: string }
  /** `closesSessions`: sessions of the lower epoch end now (SAFE-4). */
  | { readonly kind: "obeyed"; readonly state: GateState; readonly closesSessions: boolean };

export function applyCommand(state: GateState, command: GateCommand): GateOutcome {
  if (command.epoch < state.epoch)
    return {
      kind: "refused",
      because: `epoch ${command.epoch} is below ${state.epoch}, which the gate has already seen`,
    };
  const risen = state.epoch < command.epoch;
  const { holdAt, readsUntil, frozenAt = NEVER } = command;
  const locksAfter = Math.max(state.locksAfter ?? 0, command.locksAfter ?? 0);
  return {
    kind: "obeyed",
    closesSessions: risen || command.mode === "closed",
    state: {
      epoch: command.epoch,
      mode: command.mode,
      // A holder that renews its lease repeats `hold` during a drain: that must not stop the drain.
      draining: command.mode === "hold" && !risen && state.draining,
      holdAt: readsUntil ?? holdAt,
      cutAt: command.fencesAtHold && !command.keepsLocks ? (readsUntil ?? holdAt) : command.cutAt,
      ...(readsUntil !== undefined && { writeHold: { from: holdAt, frozenAt } }),
      ...(command.fencesAtHold && { fencesAtHold: true }),
      ...(0 < locksAfter && { locksAfter }),
    },
  };
}

/** Whether the order only postpones the deadlines of an open gate, and so forbids nothing. */
export function isRenewal(state: GateState, command: GateCommand, now: InstantMs): boolean {
  const staysOpen =
    forwardingModeAt(state, now) === "pass" && command.mode === "open" && command.epoch === state.epoch;
  const { from = state.holdAt, frozenAt = NEVER } = state.writeHold ?? {};
  return (
    staysOpen &&
    from <= command.holdAt &&
    state.holdAt <= (command.readsUntil ?? command.holdAt) &&
    state.cutAt <= command.cutAt &&
    (command.locksAfter ?? 0) <= (state.locksAfter ?? 0) &&
    (command.frozenAt ?? NEVER) <= frozenAt
  );
}

/** GATE-6: whether responses that may acknowledge a write must wait, even if others are forwarded. */
export function holdsWrites({ writeHold }: GateState, now: InstantMs): boolean {
  return writeHold !== undefined && writeHold.from <= now;
}

/** GATE-8: whether requests that may take a lock must wait. */
export function holdsLocks({ locksAfter }: GateState, now: InstantMs): boolean {
  return locksAfter !== undefined && now < locksAfter;
}

/** GATE-7: from when another member may be primary. */
export function fencedAt({ mode, holdAt, cutAt, fencesAtHold }: GateState): InstantMs {
  if (mode === "closed") return Number.NEGATIVE_INFINITY;
  return fencesAtHold ? Math.min(holdAt, cutAt) : cutAt;
}

/** Takes an epoch from a table or another gate. A gate with a lower one closes (SAFE-5). */
export function observeEpoch(state: GateState, epoch: Epoch): GateState {
  const { locksAfter } = state;
  return epoch <= state.epoch ? state : { ...closedGate, epoch, ...(locksAfter && { locksAfter }) };
}

/** Holds an open gate, and lets sessions with something under way finish. A closed gate has none. */
export function startDrain(state: GateState): GateState {
  return state.mode === "closed" ? state : { ...state, mode: "hold", draining: true };
}

/** GATE-5: whether log-ins may pass. This includes an open gate. */
export function mayLogIn(state: GateState, now: InstantMs): boolean {
  return (state.mode === "open" || state.mode === "login") && now < Math.min(state.holdAt, state.cutAt);
}

export function forwardingModeAt(state: GateState, now: InstantMs): ForwardingMode {
  if (state.mode === "closed" || state.cutAt <= now) return "cut";
  if (state.holdAt <= now) return "hold";
  if (state.mode === "open") return "pass";
  return state.draining ? "finish" : "hold";
}
