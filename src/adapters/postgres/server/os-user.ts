/** The unprivileged user that PostgreSQL runs as, since it refuses to run as root. */
import { constants, existsSync, type Stats, statSync } from "node:fs";
import { delimiter, dirname, join, resolve } from "node:path";
import { readAccounts } from "../../../host/accounts.ts";
import { DatabaseError } from "../database-error.ts";

export interface OsUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  /** True if the agent is root and switches to this user; false if it already runs as this user. */
  readonly switches: boolean;
}

/**
 * If the agent runs as root, returns `requestedName`, else `postgres`, else `nobody`. Otherwise returns the agent's own user,
 * which `requestedName` must match.
 */
export function findOsUser(requestedName: string | undefined, passwd = readAccounts()): OsUser {
  const uid = process.getuid?.() ?? -1;
  if (uid !== 0) {
    const current = passwd.find((entry) => entry.uid === uid);
    if (requestedName !== undefined && requestedName !== current?.name)
      throw new DatabaseError(
        "HOLDFAST_PG_USER",
        `cannot run PostgreSQL as ${requestedName}: only root may change its user, and this process is ${current?.name ?? uid}`,
      );
    return { name: current?.name ?? String(uid), uid, gid: process.getgid?.() ?? -1, switches: false };
  }
  for (const name of requestedName === undefined ? ["postgres", "nobody"] : [requestedName]) {
    const found = passwd.find((entry) => entry.name === name);
    if (found && found.uid !== 0) return { ...found, switches: true };
  }
  throw new DatabaseError(
    "HOLDFAST_PG_USER",
    `PostgreSQL refuses to run as root, and there is no unprivileged user ${requestedName ?? "postgres or nobody"}; create one ("useradd --system postgres") or name another with runAs`,
  );
}

/** The command prefix with which an operator runs a program as this user. On hosts without sudo, operators work as root. */
export function runAsPrefix({ name }: Pick<OsUser, "name">): string {
  const hasSudo = (process.env.PATH ?? "")
    .split(delimiter)
    .some((directory) => existsSync(join(directory, "sudo")));
  return hasSudo ? `sudo -u ${name}` : `runuser -u ${name} --`;
}

/** The first parent of `path` that the account cannot enter; null if it can reach `path`. */
export function findInaccessibleParent(path: string, account: OsUser): string | null {
  if (!account.switches) return null;
  const parents: string[] = [];
  for (let at = dirname(resolve(path)); ; at = dirname(at)) {
    parents.unshift(at);
    if (at === dirname(at)) break;
  }
  for (const directory of parents) {
    let stat: Stats;
    try {
      stat = statSync(directory);
    } catch {
      // The directory does not exist yet. Its permissions are set when it is made.
      return null;
    }
    if ((permissionsOf(stat, account) & constants.X_OK) === 0) return directory;
  }
  return null;
}

/** The rwx bits of a file that apply to the account: the owner's, the group's, or those of others. */
export function permissionsOf({ uid, gid, mode }: Stats, account: OsUser): number {
  if (uid === account.uid) return (mode >> 6) & 0o7;
  if (gid === account.gid) return (mode >> 3) & 0o7;
  return mode & 0o7;
}
