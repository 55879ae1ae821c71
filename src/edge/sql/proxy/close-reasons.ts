/** Why an edge has closed a client's SQL session: the label `reason` of `holdfast_edge_tcp_sessions_closed_total`, and its log text. */
export const closeReasons = {
  busy: "it had a statement or transaction in progress",
  "state-unknown": "it was used after its gate last reported its state",
  pinned: "it has state that cannot be restored",
  asynchronous: "its commits do not wait for a standby",
  "lost-writes": "the next primary may lack acknowledged writes",
  "no-login": "the edge cannot log in for its client",
  "no-primary": "no primary has accepted the session",
  "restore-failed": "its state could not be restored",
  "recovery-failed": "its work could not be recovered",
  "outcome-unknown": "the previous primary may have executed its statement",
  server: "PostgreSQL or its gate has ended it with an error",
  limit: "the edge has reached its connection limit",
  shutdown: "the edge is shutting down",
} as const;

export type CloseReason = keyof typeof closeReasons;

export interface CloseCause {
  readonly reason: CloseReason;
  /** Replaces the text of the reason. */
  readonly because?: string | undefined;
}

export function closeEventOf(reason: CloseReason): string {
  return ["server", "limit", "shutdown"].includes(reason) ? "session-closed" : "session-not-moved";
}
