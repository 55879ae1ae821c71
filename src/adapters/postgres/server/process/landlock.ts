/**
 * Confines a program and its children with Linux's Landlock, which needs no privileges. Namespaces are no alternative: the agent's
 * systemd unit and container runtimes forbid them. Node has no binding, so the optional package `koffi` makes the system calls.
 */
import { closeSync, constants, type Dirent, openSync, readdirSync, realpathSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, dirname, join } from "node:path";
import type { OsUser } from "../os-user.ts";

/** Denies all that its rules do not allow, including access to the memory and open files of processes outside it. */
export interface Sandbox {
  readonly rules: readonly Rule[];
  readonly hasNetwork: boolean;
}

interface Rule {
  readonly right: "list" | "read" | "write" | "link";
  readonly paths: readonly string[];
  /**
   * Paths to exclude. Landlock has no deny rules, so access is granted to the existing siblings of each
   * excluded path and of its ancestors instead. Siblings whose names begin with a dot are covered only by
   * `read` rules.
   */
  readonly except?: readonly string[];
}

/** The numbers are the same on x86-64 and arm64. */
const syscallNumbers = { createRuleset: 444, addRule: 445, restrictSelf: 446 };
/** The version of Landlock that introduced each restriction. Version 1 forbids the hard links of pg_upgrade. */
const abiVersionFor = { links: 2, truncate: 3, tcp: 4, deviceControl: 5, scopes: 6, unixSockets: 9 };
/** Bits of `linux/landlock.h`. `write` has all others. */
const bits = { read: 0b0101n, list: 0b1000n, link: 1n << 12n };
/** The rights that apply to a single file: execute, write, read, truncate, control a device, connect to a socket. */
const fileBits = 0b111n | (0b111n << 14n);
const versionQueryFlag = 1;
/** The scopes of abstract Unix sockets and of signals. */
const allScopes = 0b11n;
const invalidArgument = 22;
const pathBeneath = 1;
const noNewPrivileges = 38;
const openPathOnly = 0o10000000;

interface Koffi {
  errno(): number;
  load(library: null): { func(declaration: string): (...values: readonly unknown[]) => number };
}

function loadSyscalls() {
  const koffi = createRequire(import.meta.url)("koffi") as Koffi;
  const libc = koffi.load(null);
  const checked = (declaration: string) => {
    const call = libc.func(declaration);
    return (...values: readonly unknown[]) => {
      const result = call(...values);
      if (result >= 0) return result;
      const errno = koffi.errno();
      throw Object.assign(
        new Error(`cannot create the sandbox: call ${values[0]} failed with errno ${errno}`),
        { errno },
      );
    };
  };
  return {
    create: checked("long syscall(long number, const void *ruleset, long size, long flags)"),
    add: checked("long syscall(long number, long ruleset, long type, const void *rule, long flags)"),
    restrict: checked("long syscall(long number, long ruleset, long flags)"),
    prctl: checked("int prctl(int option, long a, long b, long c, long d)"),
  };
}

/**
 * Returns the ABI version, or 0 if the kernel lacks Landlock, a system call filter forbids it, or `koffi` is
 * missing.
 */
function landlockVersion(): number {
  if (process.platform !== "linux") return 0;
  try {
    const { create } = loadSyscalls();
    const reported = create(syscallNumbers.createRuleset, null, 0, versionQueryFlag);
    return abiVersionFor.scopes <= reported && refusesScopes(create) ? abiVersionFor.scopes - 1 : reported;
  } catch {
    return 0;
  }
}

/** Some kernels of RHEL 9 report version 6, but lack its scope for signals. */
function refusesScopes(create: ReturnType<typeof loadSyscalls>["create"]): boolean {
  const handled = Buffer.from(new BigUint64Array([0n, 0n, allScopes]).buffer);
  try {
    closeSync(create(syscallNumbers.createRuleset, handled, handled.length, 0));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).errno === invalidArgument;
  }
}

/** Cached, so that a later failure to load `koffi` cannot turn the sandbox off. */
let isAvailable = false;

export function hasSandbox(): boolean {
  isAvailable ||= abiVersionFor.links <= landlockVersion();
  return isAvailable;
}

export function hidesUnixSockets(): boolean {
  return abiVersionFor.unixSockets <= landlockVersion();
}

/** Confines the calling thread irreversibly, and switches to the account. */
export function enterSandbox({ rules, hasNetwork }: Sandbox, account: OsUser): void {
  const { create, add, restrict, prctl } = loadSyscalls();
  const version = landlockVersion();
  // Version 2 has 14 rights, and each of these adds the next bit.
  const added = [abiVersionFor.truncate, abiVersionFor.deviceControl, abiVersionFor.unixSockets].filter(
    (one) => one <= version,
  );
  const allRights = (1n << BigInt(14 + added.length)) - 1n;
  const handled = new BigUint64Array([
    allRights,
    abiVersionFor.tcp <= version && !hasNetwork ? 0b11n : 0n,
    abiVersionFor.scopes <= version ? allScopes : 0n,
  ]);
  const ruleset = create(syscallNumbers.createRuleset, Buffer.from(handled.buffer), handled.byteLength, 0);
  const rights = { ...bits, write: allRights & ~(bits.read | bits.list | bits.link) };
  for (const rule of rules)
    for (const { path, isDirectory } of targetsOf(rule)) {
      const allowedAccess = isDirectory ? rights[rule.right] : rights[rule.right] & fileBits;
      const descriptor = ifAccessible(() => openSync(path, openPathOnly | constants.O_NOFOLLOW));
      if (descriptor === null) continue;
      const attributes = Buffer.alloc(12);
      attributes.writeBigUInt64LE(allowedAccess);
      attributes.writeInt32LE(descriptor, 8);
      ifAccessible(() => add(syscallNumbers.addRule, ruleset, pathBeneath, attributes, 0));
      closeSync(descriptor);
    }
  if (account.switches) {
    process.setgroups?.([]);
    process.setgid?.(account.gid);
    process.setuid?.(account.uid);
  }
  prctl(noNewPrivileges, 1, 0, 0, 0);
  restrict(syscallNumbers.restrictSelf, ruleset, 0);
}

interface Target {
  readonly path: string;
  readonly isDirectory: boolean;
}

function targetsOf({ right, paths, except = [] }: Rule): readonly Target[] {
  const excluded = except.map(resolveLinks);
  const isCovered = (entry: Dirent) =>
    !entry.isSymbolicLink() && (right === "read" || !entry.name.startsWith("."));
  const expand = (path: string, isDirectory: boolean): readonly Target[] => {
    if (excluded.includes(path)) return [];
    const prefix = join(path, "/");
    if (!excluded.some((other) => other.startsWith(prefix))) return [{ path, isDirectory }];
    // The types come from the listing, because stat would block on an unrelated mount that hangs.
    const entries = ifAccessible(() => readdirSync(path, { withFileTypes: true })) ?? [];
    return entries.filter(isCovered).flatMap((entry) => expand(prefix + entry.name, entry.isDirectory()));
  };
  return paths.flatMap(
    (path) => ifAccessible(() => expand(realpathSync(path), statSync(path).isDirectory())) ?? [],
  );
}

/** The path need not exist. */
export function resolveLinks(path: string): string {
  return ifAccessible(() => realpathSync(path)) ?? join(resolveLinks(dirname(path)), basename(path));
}

/** A path that is missing or inaccessible gets no rule, and so stays denied. */
function ifAccessible<T>(action: () => T): T | null {
  try {
    return action();
  } catch {
    return null;
  }
}
