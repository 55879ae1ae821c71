/** Asks Linux about one TCP connection (TCP_INFO in tcp(7)). Node has no binding, so the optional package `koffi` makes the call. */
import { createRequire } from "node:module";
import type { Socket } from "node:net";

interface Koffi {
  load(library: null): { func(declaration: string): (...values: readonly unknown[]) => number };
}

const ipProtoTcp = 6;
const tcpInfo = 11;
const established = 1;

/** The consecutive unacknowledged retries of a connection. A first probe is no retry. */
export type RetriesOf = (socket: Socket) => number;

/** Returns null if the call is not available. */
export function loadTcpInfo(): RetriesOf | null {
  if (process.platform !== "linux") return null;
  try {
    const getsockopt = (createRequire(import.meta.url)("koffi") as Koffi)
      .load(null)
      .func("int getsockopt(int socket, int level, int name, void *value, void *length)");
    // The first four bytes of `struct tcp_info`. The kernel writes no more than it is asked for.
    const info = Buffer.alloc(4);
    const length = Uint32Array.of(info.length);
    return (socket) => {
      const descriptor = (socket as { _handle?: { fd?: number } })._handle?.fd ?? -1;
      if (descriptor < 0 || getsockopt(descriptor, ipProtoTcp, tcpInfo, info, length) !== 0) return 0;
      const [state, , retransmits = 0, probes = 0] = info;
      return state === established ? Math.max(retransmits, probes - 1) : 0;
    };
  } catch {
    return null;
  }
}
