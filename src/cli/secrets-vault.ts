/**
 * Moves a host's secrets into the vault: a directory that only root and a group of Holdfast's processes can enter. PostgreSQL's
 * account is no member of that group. A link stays at the usual path.
 *
 * The sandbox needs the move too. To hide a directory in /etc, it would have to hide every file that is later replaced in /etc itself.
 */
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  existsSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { type Account, findGroupId } from "../host/accounts.ts";
import { commandLineOf, textIn } from "../host/files/best-effort.ts";
import { copyTreeSync, moveSync, syncFileSystem, syncPathSync } from "../host/files/durable.ts";
import { makeId } from "../host/random.ts";

export const vaultDirectory = "/var/lib/holdfast-secrets";
export const secretsGroup = "holdfast-secrets";

export function isInVault(secrets: string): boolean {
  return (
    existsSync(secrets) &&
    existsSync(vaultDirectory) &&
    dirname(realpathSync(secrets)) === realpathSync(vaultDirectory)
  );
}

/** A link or a mount is the operator's choice of storage, which must stay. */
export function isMovable(secrets: string): boolean {
  const isMounted = textIn("/proc/self/mountinfo").includes(` ${secrets} `);
  return lstatSync(secrets).isDirectory() && !isMounted;
}

/** Running processes keep their access until `closeVault`. */
export function moveIntoVault(secrets: string, owner: Pick<Account, "uid" | "gid">): void {
  execFileSync("groupadd", ["--system", "--force", secretsGroup]);
  mkdirSync(vaultDirectory, { recursive: true });
  chownSync(vaultDirectory, 0, findGroupId(secretsGroup) ?? 0);
  chmodSync(vaultDirectory, 0o751);
  // A new name never overwrites the archive key that an earlier installation has left.
  const target = join(vaultDirectory, makeId());
  copyTreeSync(secrets, target);
  replace(secrets, (next) => symlinkSync(target, next));
  // Scripts find Holdfast's account with `stat` on this path.
  lchownSync(secrets, owner.uid, owner.gid);
  syncFileSystem(dirname(secrets));
}

export function closeVault(): void {
  chmodSync(vaultDirectory, 0o750);
  syncPathSync(vaultDirectory);
}

export function moveOutOfVault(secrets: string): void {
  const source = realpathSync(secrets);
  replace(secrets, (next) => copyTreeSync(source, next));
  rmSync(source, { recursive: true });
}

/** One rename cannot replace a directory with a link, or the reverse. */
function replace(path: string, create: (next: string) => void): void {
  const [next, previous] = [`${path}.${makeId()}.new`, `${path}.${makeId()}.old`];
  create(next);
  moveSync(path, previous);
  moveSync(next, path);
  rmSync(previous, { recursive: true });
}

/** The command lines of the account's processes that lack the group, such as those that started before the move. */
export function commandsWithoutGroup(uid: number): readonly (readonly string[])[] {
  const hasGroup = new RegExp(`^Groups:.*\\b${findGroupId(secretsGroup)}\\b`, "m");
  return readdirSync("/proc")
    .filter((pid) => /^\d+$/.test(pid) && statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid === uid)
    .filter((pid) => !hasGroup.test(textIn(`/proc/${pid}/status`)))
    .map(commandLineOf);
}

/** The option of setpriv for the account's own groups and the vault's. */
export function groupsOption(user: string): string {
  // Units may be written before their account is created.
  const own = spawnSync("id", ["-G", user], { encoding: "utf8" }).stdout.match(/\d+/g) ?? [];
  return `--groups=${[...own, findGroupId(secretsGroup)].join()}`;
}
