/**
 * Confines a program and its children with Linux's Landlock, which needs no privileges. Namespaces are no alternative: the agent's
 * systemd unit and container runtimes forbid them. Node has no binding, so the optional package `koffi` makes the system calls.
 */
import { closeSync, existsSync, fstatSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { execve } from "../../../host/exec.ts";
import type { OsUser } from "../server/os-user.ts";

export interface Sandbox {
  readonly account: OsUser;
  /** The installations of PostgreSQL, which stay readable. */
  readonly binDirs: readonly string[];
  readonly writable: readonly string[];
}

/** The numbers are the same on x86-64 and arm64. */
const calls = { createRuleset: 444, addRule: 445, restrictSelf: 446 };
/** The version of Landlock that introduced each restriction. Version 1 forbids the hard links of pg_upgrade. */
const since = { links: 2, truncate: 3, tcp: 4, deviceControl: 5, scopes: 6, unixSockets: 9 };
/** Bits of `linux/landlock.h`: execute, write a file, read a file, read a directory. */
const rights = { read: 0b1101n, ofFiles: 0b0111n };
const askVersion = 1;
const pathBeneath = 1;
const noNewPrivileges = 38;
const openPathOnly = 0o10000000;

/** Of /etc, only what libc needs: it also has Holdfast's secrets. */
const systemFiles = [
  ...["passwd", "group", "nsswitch.conf", "ld.so.cache", "localtime", "locale.alias"].map(
    (name) => `/etc/${name}`,
  ),
  "/dev/urandom",
  "/var/cache/postgresql",
  "/nix/store",
];

interface Koffi {
  errno(): number;
  load(library: null): { func(declaration: string): (...values: readonly unknown[]) => number };
}

function loadCalls() {
  const koffi = createRequire(import.meta.url)("koffi") as Koffi;
  const libc = koffi.load(null);
  const checked = (declaration: string) => {
    const call = libc.func(declaration);
    return (...values: readonly unknown[]) => {
      const result = call(...values);
      if (result < 0)
        throw new Error(`cannot create the sandbox: call ${values[0]} failed with errno ${koffi.errno()}`);
      return result;
    };
  };
  return {
    create: checked("long syscall(long number, const void *ruleset, long size, long flags)"),
    add: checked("long syscall(long number, long ruleset, long type, const void *rule, long flags)"),
    restrict: checked("long syscall(long number, long ruleset, long flags)"),
    prctl: checked("int prctl(int option, long a, long b, long c, long d)"),
  };
}

/** 0: the kernel lacks Landlock, a system call filter forbids it, or `koffi` is not installed. */
function landlockVersion(): number {
  if (process.platform !== "linux" || !execve) return 0;
  try {
    return loadCalls().create(calls.createRuleset, null, 0, askVersion);
  } catch {
    return 0;
  }
}

export function hasSandbox(): boolean {
  return since.links <= landlockVersion();
}

/** What confined code can still reach on this host, for the operator who must accept the risk. */
export function sandboxLimit(): string {
  if (!hasSandbox()) return "this host has no Landlock sandbox, so they could read its secrets";
  return landlockVersion() < since.unixSockets
    ? "a sandbox hides this host's files, but this kernel lets them reach the running server's socket"
    : "a sandbox hides this host's files and sockets, but they can change the upgraded cluster";
}

/** Confines the calling thread for good, and switches to the account. */
export function enterSandbox({ account, binDirs, writable }: Sandbox): void {
  const { create, add, restrict, prctl } = loadCalls();
  const version = landlockVersion();
  // Version 2 has 14 rights, and each of these adds the next bit.
  const added = [since.truncate, since.deviceControl, since.unixSockets].filter((one) => one <= version);
  const all = (1n << BigInt(14 + added.length)) - 1n;
  const handled = new BigUint64Array([
    all,
    since.tcp <= version ? 0b11n : 0n,
    since.scopes <= version ? 0b11n : 0n,
  ]);
  const ruleset = create(calls.createRuleset, Buffer.from(handled.buffer), handled.byteLength, 0);
  const allow = (path: string, wanted: bigint) => {
    if (!existsSync(path)) return;
    const descriptor = openSync(path, openPathOnly);
    const rule = Buffer.alloc(12);
    rule.writeBigUInt64LE(fstatSync(descriptor).isDirectory() ? wanted : wanted & rights.ofFiles);
    rule.writeInt32LE(descriptor, 8);
    add(calls.addRule, ruleset, pathBeneath, rule, 0);
    closeSync(descriptor);
  };
  const prefixes = ["/", "/usr", "/usr/local", ...binDirs.map((path) => dirname(path))];
  const installed = prefixes.flatMap((prefix) =>
    ["bin", "lib", "lib64", "share"].map((name) => join(prefix, name)),
  );
  const libraries = process.env.LD_LIBRARY_PATH?.split(":") ?? [];
  for (const path of [...binDirs, ...installed, ...libraries, ...systemFiles]) allow(path, rights.read);
  for (const path of [...writable, "/dev/null"]) allow(path, all);
  if (account.switches) {
    process.setgroups?.([]);
    process.setgid?.(account.gid);
    process.setuid?.(account.uid);
  }
  prctl(noNewPrivileges, 1, 0, 0, 0);
  restrict(calls.restrictSelf, ruleset, 0);
}
