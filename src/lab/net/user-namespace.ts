/**
 * A lab without root: it runs in its own user, network and mount namespaces, where the user has the rights of root.
 *
 * - ENCLOSURE-1. The enclosure leaves nothing on the machine: its links, named namespaces and mounts end with its last process.
 * - ENCLOSURE-2. Processes in its regions run as the user without any privileges, because PostgreSQL refuses to run as root, even
 *   as root of a namespace.
 * - The /run that a process sees shows whether it is inside. Ids do not, because the kernel reuses those of
 *   processes and namespaces.
 * - ENCLOSURE-4. The lab keeps its process id, so that other commands can signal, inspect and enter it from outside.
 */

import { randomUUID } from "node:crypto";
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { exec } from "../../host/exec.ts";
import { jsonIn, textIn } from "../../host/files/best-effort.ts";
import { signalTo } from "../../host/signal.ts";
import type { LabState } from "./state-file.ts";
import { findTool, pathOfTools, tryTool } from "./tool.ts";

/** The content of the marker file in its /run. */
export interface UserNamespace {
  readonly id: string;
  /** Id of the lab: the process that created the enclosure. */
  readonly pid: number;
  /** The user's id outside. Inside it is 0, and in a region the same as outside. */
  readonly uid: number;
}

const marker = "/run/holdfast-enclosure.json";
const plainUser = "/run/holdfast-plain-user";

/** Command prefix that runs a command as the user again, without privileges (ENCLOSURE-2). It replaces itself by the command. */
export const asPlainUser: readonly string[] = ["nsenter", `--user=${plainUser}`, "--preserve-credentials"];

/** Keeps the machine's /run visible, because /etc/resolv.conf is often a link to it. */
const furnish = `
set -e
id=$1 uid=$2 gid=$3 here=$4
shift 4
# Made in /tmp, and moved away from it: in /run it would be bound together with it.
mount -t tmpfs -o mode=755 holdfast /tmp
mkdir /tmp/machine /tmp/mount /tmp/netns
mount --rbind /run /tmp/machine
for each in /tmp/machine/*; do
  name=\${each##*/}
  [ -e "/tmp/$name" ] || ln -s "machine/$name" "/tmp/$name"
done
mount --no-mtab --move /tmp /run
printf '{"id":"%s","pid":%s,"uid":%s}' "$id" "$$" "$uid" >${marker}
ip link set lo up
: >${plainUser}
mkfifo /run/turn
{
  unshare --user --map-user="$uid" --map-group="$gid" sh -c 'echo $$ >/run/turn; read -r _ </run/turn' ||
    echo >/run/turn
} &
read -r pid </run/turn
mount --bind "/proc/$pid/ns/user" ${plainUser}
echo >/run/turn
wait
rm /run/turn
cd "$here"
exec "$@"`;

/** A small test of everything that a lab needs from the kernel. */
const probe = "ip link add probe type bridge && nft add table inet probe && ip netns add probe";

/** Returns null if this process is in no enclosure. */
export function currentUserNamespace(): UserNamespace | null {
  return jsonIn<UserNamespace>(marker);
}

/** Id of the user who owns these processes, also inside an enclosure. */
export function ownUserId(): number {
  return currentUserNamespace()?.uid ?? process.geteuid?.() ?? 0;
}

/** Why an enclosure cannot be created, with advice, or null if it can. */
export function userNamespaceProblem(): string | null {
  const [command = "", ...args] = enclosing(["sh", "-c", probe]);
  const told = tryTool(command, args, { env: environment() });
  return told.kind === "done" ? null : `${told.why}; ${adviceOn(readSetting)}`;
}

/** Advice on the kernel settings that forbid namespaces to users. */
export function adviceOn(setting: (name: string) => string | null): string {
  const ways: readonly (readonly [name: string, forbidden: string, allowed: string])[] = [
    ["user.max_user_namespaces", "0", "10000"],
    ["kernel.unprivileged_userns_clone", "0", "1"],
    ["kernel.apparmor_restrict_unprivileged_userns", "1", "0"],
  ];
  const found = ways.filter(([name, forbidden]) => setting(name) === forbidden);
  const allow = found.map(([name, , allowed]) => `"sudo sysctl -w ${name}=${allowed}"`).join(" and ");
  const why = allow
    ? `this machine forbids user namespaces: allow them with ${allow}`
    : "this machine or container does not allow users to create namespaces";
  return `${why}, or run the lab as root ("sudo"); "holdfast demo" needs neither`;
}

/** Restarts this command in a new enclosure, as the same process (ENCLOSURE-4). */
export function restartInUserNamespace(): never {
  become(enclosing(thisCommand()));
}

/** Restarts this command in the lab's enclosure, if it still exists and belongs to the same user. */
export function enter({ enclosure, pid }: Pick<LabState, "enclosure" | "pid">): void {
  const there = enclosureOf(pid);
  if (there === null || there.id !== enclosure || there.uid !== process.geteuid?.()) return;
  become([...enterCommand(pid), "env", `--chdir=${process.cwd()}`, ...thisCommand()]);
}

/** Command prefix with which a command of the same user gets the rights of root inside. */
export function enterCommand(pid: number): readonly string[] {
  return ["nsenter", "--target", String(pid), "--user", "--preserve-credentials", "--net", "--mount"];
}

export function isInUserNamespace(id: string, pid: number): boolean {
  const there = enclosureOf(pid);
  return there !== null && there.id === id;
}

/** All processes in the enclosure. */
export function processesOf(id: string): number[] {
  return readdirSync("/proc")
    .filter((entry) => /^\d+$/.test(entry))
    .map(Number)
    .filter((pid) => isInUserNamespace(id, pid));
}

/** Kills all processes in the enclosure, which ends it too (ENCLOSURE-1). Throws if a process stays. */
export async function closeUserNamespace(id: string): Promise<void> {
  const until = performance.now() + 5000;
  for (;;) {
    const inside = processesOf(id);
    if (inside.length === 0) return;
    if (until < performance.now()) throw new Error(`these processes do not stop: ${inside.join(", ")}`);
    for (const pid of inside) signalTo(pid, "SIGKILL");
    await sleep(20);
  }
}

function enclosing(command: readonly string[]): readonly string[] {
  const own = ["--user", "--map-root-user", "--net", "--mount"];
  const ids = [process.geteuid?.(), process.getegid?.()].map(String);
  return ["unshare", ...own, "sh", "-c", furnish, "sh", randomUUID(), ...ids, process.cwd(), ...command];
}

function thisCommand(): readonly string[] {
  return [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
}

function become([command = "", ...args]: readonly string[]): never {
  const path = findTool(command);
  if (path === null) throw new Error(`${command} cannot be run`);
  return exec(path, args, environment());
}

function environment(): NodeJS.ProcessEnv {
  return { ...process.env, PATH: pathOfTools };
}

function enclosureOf(pid: number): UserNamespace | null {
  return jsonIn<UserNamespace>(`/proc/${pid}/root${marker}`);
}

function readSetting(name: string): string | null {
  return textIn(`/proc/sys/${name.replaceAll(".", "/")}`).trim() || null;
}

/** Root in an enclosure cannot mount disks. */
export function isRootOfMachine(): boolean {
  return process.geteuid?.() === 0 && currentUserNamespace() === null;
}
