/** The phases of a session at a gate, and the error that its client may get in each. These functions do no I/O. */
import type { ProtocolState } from "../protocol/postgres-wire.ts";
import { notExecuted, rolledBack, sessionNotStarted } from "../session-end.ts";

export type GatePhase =
  /** The startup packet has not been forwarded yet. */
  | "opening"
  /** PostgreSQL has the startup packet, and the client has no response yet, so its edge can retry transparently. */
  | "startup-sent"
  | "logging-in"
  /** A pre-promotion login (PRELOGIN-3) whose member is primary now. It waits for the login permit before it receives ReadyForQuery. */
  | "awaiting-permit"
  /** The edge restores the session's state after a pre-promotion login. */
  | "restoring"
  | "active"
  | "closed";

/** The client has received its first ReadyForQuery. */
export function isLoggedIn(phase: GatePhase): boolean {
  return phase === "restoring" || phase === "active";
}

/** A pre-promotion login that holds the login permit, or waits for it (`login-queue.ts`). */
export function isQueuedPrePromotionLogin(phase: GatePhase): boolean {
  return phase === "awaiting-permit" || phase === "restoring";
}

/** The phase after a response was forwarded. */
export function phaseAfterResponse(
  phase: GatePhase,
  { isLoginComplete, isBusy }: Pick<ProtocolState, "isLoginComplete" | "isBusy">,
): GatePhase {
  switch (phase) {
    case "startup-sent":
    case "logging-in":
      return isLoginComplete ? "active" : "logging-in";
    case "awaiting-permit":
      return isLoginComplete ? "restoring" : "awaiting-permit";
    case "restoring":
      return isBusy ? "restoring" : "active";
    case "opening":
    case "active":
    case "closed":
      return phase;
    default:
      return phase satisfies never;
  }
}

type ProtocolStatus = Pick<
  ProtocolState,
  "hasAllResponses" | "isInTransaction" | "isBetweenResponses" | "mayBeClosing"
>;

/**
 * Returns the error for a session that is closed now, or null if the connection must be reset because the
 * outcome is unknown or the edge retries the login (SESSION-7).
 */
export function finalErrorIn(
  phase: GatePhase,
  { hasAllResponses, isInTransaction, isBetweenResponses, mayBeClosing }: ProtocolStatus,
): Buffer | null {
  if (isLoggedIn(phase)) {
    if (!hasAllResponses) return null;
    return isInTransaction ? rolledBack : notExecuted;
  }
  return phase === "logging-in" && isBetweenResponses && !mayBeClosing ? sessionNotStarted : null;
}
