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

/** Empty: there is no such file. */
export function readAccounts(): readonly Account[] {
  let text: string;
  try {
    text = readFileSync("/etc/passwd", "utf8");
  } catch {
    return [];
  }
  return text.split("\n").flatMap((line) => {
    const [name, , uid, gid] = line.split(":");
    return name ? [{ name, uid: Number(uid), gid: Number(gid) }] : [];
  });
}
