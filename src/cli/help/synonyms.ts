/** Suggests a command when the user types another tool's name for it. */

const synonyms: Readonly<Record<string, readonly string[]>> = {
  status: ["state", "health", "list", "ls", "ps", "show", "info", "leader", "primary"],
  list: ["incidents", "log", "logs", "history", "events", "journal"],
  "switchover, or failover if the primary is gone for good": ["promote", "takeover"],
  failback: ["rollback", "revert"],
  reseed: ["reinit", "rebuild", "resync", "clone"],
  maintenance: ["pause", "stop", "down", "cordon", "evacuate"],
  undrain: ["resume", "uncordon"],
  run: ["start", "up", "serve"],
  apply: ["reload", "deploy", "edit-config"],
  validate: ["lint"],
  "backup list": ["backups", "snapshot"],
  sessions: ["clients", "connections"],
  secrets: ["password", "passwords", "rotate"],
  tls: ["certs", "certificates", "trust"],
  "--version": ["version"],
  users: ["people", "user", "roles", "tokens", "token"],
  conflicts: ["lost"],
};

/** Returns null if the word is not a known synonym. */
export function suggestedCommand(word: string): string | null {
  return Object.entries(synonyms).find(([, words]) => words.includes(word))?.[0] ?? null;
}
