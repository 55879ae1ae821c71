/**
 * Rewrites user settings that could stall or crash a standby into safe equivalents.
 *
 * Recovery waits for each configured shell command, and a standby shuts down if one exits with status 126 or higher, as ssh
 * does when it cannot connect. A standby that has all its WAL must not depend on such commands.
 */

/** Maps every failure to exit status 1, which for an archive means "file not found". The newline ends any comment in the command. */
const exitOneOnFailure = (command: string) => `(${command}\n) || exit 1`;
/** Enforces a minimum. The minimums below are PostgreSQL's defaults. */
const atLeast = (minimum: number) => (value: string) => (Number(value) < minimum ? String(minimum) : value);
const rewrites: Readonly<Record<string, (value: string) => string>> = {
  restore_command: exitOneOnFailure,
  archive_cleanup_command: exitOneOnFailure,
  // Runs once, in the background, so that the promotion does not wait for it.
  recovery_end_command: (command) => `(${command}\n) &`,
  // Each standby needs one WAL sender, and seeding a member needs three more.
  max_wal_senders: atLeast(10),
  max_replication_slots: atLeast(10),
  // The agent must be able to connect when clients use all other connections.
  superuser_reserved_connections: atLeast(3),
  // With 0, a standby acknowledges a commit only when its primary requests a reply, after 2.5 s.
  wal_receiver_status_interval: (interval) => (Number.parseFloat(interval) === 0 ? "1s" : interval),
};

/** Returns the safe form of each setting. `replay.ts` kills hung commands when they block a seal or a promotion. */
export function toSafeSettings(settings: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  const change = ([name, value]: [string, string]) =>
    [name, value.trim() === "" ? value : (rewrites[name]?.(value) ?? value)] as const;
  return Object.fromEntries(Object.entries(settings).map(change));
}
