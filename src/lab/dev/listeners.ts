/** Finds where the processes of a service listen, whatever port and address they have chosen: from /proc, as `ss -ltnp` does. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { linkOf } from "../../host/files/best-effort.ts";
import { markedWith } from "../marked-processes.ts";
import type { Address } from "./relay.ts";

export interface Listener extends Address {
  readonly pid: number;
  /** Whether the process is in a private network namespace. */
  readonly isInOtherNamespace: boolean;
  /** The socket's file descriptor. */
  readonly descriptor: string;
  readonly inode: string;
}

/** Returns the marked processes' listeners, sorted by port. */
export function listenersOf(mark: string): readonly Listener[] {
  const ownNamespace = linkOf("/proc/self/ns/net");
  return markedWith(mark)
    .filter((pid) => !isRelay(pid))
    .flatMap((pid) => {
      const sockets = socketsOf(pid);
      const isInOtherNamespace = linkOf(`/proc/${pid}/ns/net`) !== ownNamespace;
      return sockets.size === 0
        ? []
        : listening(pid).flatMap((one) => {
            const descriptor = sockets.get(one.inode);
            return descriptor === undefined ? [] : [{ ...one, pid, isInOtherNamespace, descriptor }];
          });
    })
    .sort((a, b) => a.port - b.port);
}

/** The relay (`relay-main.ts`) listens in the service's namespace, on the ports of other servers. */
function isRelay(pid: number): boolean {
  try {
    return /\/relay-main\.\w+\0/.test(readFileSync(`/proc/${pid}/cmdline`, "utf8"));
  } catch {
    return true;
  }
}

/**
 * Whether the process still has its socket. A connection would show in the service's log, and each read of
 * /proc/net/tcp walks the kernel's whole table of connections while all traffic of the region waits.
 */
export function isListening({ pid, descriptor, inode }: Listener): boolean {
  return linkOf(`/proc/${pid}/fd/${descriptor}`) === `socket:[${inode}]`;
}

/** Inode -> file descriptor. */
function socketsOf(pid: number): ReadonlyMap<string, string> {
  try {
    return new Map(
      readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
        const inode = /^socket:\[(\d+)\]$/.exec(linkOf(`/proc/${pid}/fd/${fd}`))?.[1];
        return inode === undefined ? [] : [[inode, fd] as const];
      }),
    );
  } catch {
    return new Map();
  }
}

/**
 * Lists the listeners in the process's namespace. Columns: `sl local_address rem_address st ... inode`; state
 * 0A is LISTEN.
 */
function listening(pid: number): readonly (Address & { readonly inode: string })[] {
  // `tcp6` is missing without IPv6, and both are missing once the process has exited.
  const paths = ["tcp", "tcp6"]
    .map((table) => `/proc/${pid}/net/${table}`)
    .filter((path) => existsSync(path));
  return paths
    .flatMap((path) => readFileSync(path, "utf8").split("\n").slice(1))
    .flatMap((line) => {
      const [, local = "", , state, , , , , , inode = ""] = line.trim().split(/\s+/);
      const [address = "", port = ""] = local.split(":");
      return state === "0A" ? [{ port: Number.parseInt(port, 16), host: hostOf(address), inode }] : [];
    });
}

/** Each group of eight digits is a number in the byte order of the processor, which is little-endian on all that we know. */
export function hostOf(hex: string): string {
  const bytes = hex.match(/.{8}/g)?.flatMap((word) => [...Buffer.from(word, "hex")].reverse()) ?? [];
  if (bytes.every((byte) => byte === 0)) return "localhost";
  if (bytes.length === 4) return bytes.join(".");
  if (hex.startsWith("0000000000000000FFFF0000")) return bytes.slice(12).join(".");
  const groups = Array.from({ length: 8 }, (_, at) =>
    (((bytes[2 * at] ?? 0) << 8) | (bytes[2 * at + 1] ?? 0)).toString(16),
  );
  return groups.join(":").replace("0:0:0:0:0:0:0:1", "::1");
}
