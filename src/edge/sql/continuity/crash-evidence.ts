/**
 * Infers from the way in which sessions were lost whether a statement may have crashed its server.
 *
 * When one process of PostgreSQL crashes, all other sessions get a warning with SQLSTATE 57P02. When the whole server or its host is lost,
 * none does.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";

/** `exited`: the backend may have ended by itself, without a message. `warned`: the session got 57P02. */
export type SessionLoss = "exited" | "warned" | "other";

export type CrashRole =
  /** Nothing points to a crash. */
  | "none"
  /** Another process has crashed. */
  | "bystander"
  /** This session's backend has exited, and no other session shows why. */
  | "suspect"
  /** A process has crashed, and this session got no warning. */
  | "culprit";

/** The SQLSTATE field of that warning. */
export const crashWarning = "\0C57P02\0";

/** The sessions of one server end within milliseconds. With a longer window, an unrelated loss could clear a suspect. */
const sameIncidentMs: SpanMs = 1000;

/** Shared by the sessions of one listener. */
export class CrashEvidence {
  #incident = { lastAt: Number.NEGATIVE_INFINITY, losses: 0, hasWarning: false };

  /** Returns a function to call at the next primary, when the other sessions have been lost too. */
  record(loss: SessionLoss, now: InstantMs): () => CrashRole {
    if (this.#incident.lastAt + sameIncidentMs < now)
      this.#incident = { lastAt: now, losses: 0, hasWarning: false };
    const incident = this.#incident;
    incident.lastAt = now;
    incident.losses++;
    incident.hasWarning ||= loss === "warned";
    return () => {
      if (loss === "warned") return "bystander";
      if (incident.hasWarning) return "culprit";
      return loss === "exited" && incident.losses === 1 ? "suspect" : "none";
    };
  }
}
