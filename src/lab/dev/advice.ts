/**
 * Maps a service's last output to advice, for failures that a new database or a shared machine typically
 * causes.
 */

const lockErrorPattern = /already running|another .*(instance|server)|\block\b/i;

const adviceByPattern: readonly (readonly [RegExp, (command: string) => string])[] = [
  [
    /EADDRINUSE|address already in use|port \d+ is (already )?in use/i,
    (command) =>
      `All regions share this machine, so each instance must listen on the port in the variable PORT. Pass it in the command if the code does not read it: holdfast dev -- '${command} --port $PORT'`,
  ],
  [
    /authentication (response|method):? 10\b|SCRAM/,
    () =>
      "The service's PostgreSQL driver is from before 2018 and cannot log in by SCRAM, which PostgreSQL has used since 14: use a newer one",
  ],
  [
    /does not support SSL|SSL is not enabled|SSL off/i,
    () =>
      "The service requires TLS, but the local database does not offer it: switch TLS off for development (sslmode=disable)",
  ],
  [
    /extension "?[\w-]+"? is not available/i,
    () => "Install the package of that extension for the PostgreSQL of this machine",
  ],
  [
    /permission denied|must be superuser/i,
    () =>
      "The service logs in as the owner of its database, as in production, and not as a superuser. Holdfast creates extensions that a holdfast.yaml names (spec.databases of the DataStore)",
  ],
  [
    lockErrorPattern,
    () =>
      "The instances share a directory, and this server needs exclusive access to it. Build it once, and run it as in production: holdfast dev -- npm start",
  ],
];

/** Whether an instance exited because another one runs in the same directory. */
export function isLockError(exitMessage: string): boolean {
  return lockErrorPattern.test(exitMessage);
}

/** Returns "" if no advice matches. */
export function adviceOn(exitMessage: string, command: string): string {
  return adviceByPattern.find(([pattern]) => pattern.test(exitMessage))?.[1](command) ?? "";
}
