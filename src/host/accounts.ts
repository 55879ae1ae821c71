/** The accounts of this host. */
import { readFileSync } from "node:fs";
import { userInfo } from "node:os";

export interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
}

/** Name of the user who runs this process; in a container it may be a number only. */
export function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.geteuid?.()}`;
  }
}

/** Returns an empty list if /etc/passwd cannot be read. */
export function readAccounts(): readonly Account[] {
  return rowsOf("/etc/passwd").flatMap(([name, , uid, gid]) =>
    name ? [{ name, uid: Number(uid), gid: Number(gid) }] : [],
  );
}

export function homeOf(uid: number): string | null {
  return rowsOf("/etc/passwd").find((row) => row[2] === String(uid))?.[5] ?? null;
}

export function findGroupId(name: string): number | null {
  const row = rowsOf("/etc/group").find((fields) => fields[0] === name);
  return row ? Number(row[2]) : null;
}

function rowsOf(file: string): readonly (readonly string[])[] {
  try {
    return readFileSync(file, "utf8")
      .split("\n")
      .map((line) => line.split(":"));
  } catch {
    return [];
  }
}
