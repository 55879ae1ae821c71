/** The phases of a session at a gate, and the error that its client may get in each. Without sockets. */
import type { SessionFollower } from "../protocol/postgres-wire.ts";
import { noSession, notExecuted, rolledBack } from "../session-end.ts";

export type GatePhase =
  /** The startup packet has not been forwarded yet. */
  | "opening"
  /** PostgreSQL has the startup packet, and the client has no response yet, so its edge can retry transparently. */
  | "introduced"
  | "logging-in"
  /** An early login (EARLY-3) whose member is primary now. It waits for its turn to receive ReadyForQuery. */
  | "called"
  /** The edge restores the session's state after an early login. */
  | "entering"
  | "in"
  | "over";

/** The client has received its first ReadyForQuery. */
export function isIn(phase: GatePhase): boolean {
  return phase === "entering" || phase === "in";
}

/** An early login that has its turn at PostgreSQL, or waits for it (`gate-entry.ts`). */
export function takesTurn(phase: GatePhase): boolean {
  return phase === "called" || phase === "entering";
}

/** The phase after a response was forwarded. */
export function afterWords(
  phase: GatePhase,
  { hasStarted, isBusy }: Pick<SessionFollower, "hasStarted" | "isBusy">,
): GatePhase {
  switch (phase) {
    case "introduced":
    case "logging-in":
      return hasStarted ? "in" : "logging-in";
    case "called":
      return hasStarted ? "entering" : "called";
    case "entering":
      return isBusy ? "entering" : "in";
    case "opening":
    case "in":
    case "over":
      return phase;
    default:
      return phase satisfies never;
  }
}

type Following = Pick<SessionFollower, "isAnswered" | "isInTransaction" | "isBetweenAnswers" | "isAtEnd">;

/** SESSION-7. The error for a session that is closed now. null: it is reset, because its outcome is unknown or its edge retries the login. */
export function lastWordIn(
  phase: GatePhase,
  { isAnswered, isInTransaction, isBetweenAnswers, isAtEnd }: Following,
): Buffer | null {
  if (isIn(phase)) return isAnswered ? (isInTransaction ? rolledBack : notExecuted) : null;
  return phase === "logging-in" && isBetweenAnswers && !isAtEnd ? noSession : null;
}
