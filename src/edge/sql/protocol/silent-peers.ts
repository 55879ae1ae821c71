/**
 * Resets connections whose peer has disappeared while data for it was unacknowledged.
 *
 * TCP sends no keepalives in that state, and retransmits for a quarter of an hour, while the session keeps its row locks.
 * TCP_USER_TIMEOUT would also close a live peer that has only stopped reading (tcp(7)). Linux's counters distinguish the two: a live
 * peer responds to zero-window probes.
 *
 * Source: proc_net_tcp(5), and `get_tcp4_sock` in Linux for the columns `retrnsmt` and `timeout`.
 */
import { readFile } from "node:fs/promises";
import { type Socket, SocketAddress } from "node:net";
import { endianness } from "node:os";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";

/**
 * The limit on unacknowledged retransmissions or probes. Their interval doubles from 0.2 s, so this is 25 s, a little more
 * than keepalives take.
 */
const unacknowledgedMax = 7;
const checkEveryMs: SpanMs = 5000;
/** On a system without these files, no connection is reset early. */
const tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/**
 * Matches an established connection (01) with a retransmission timer (01) or a zero-window probe timer (04). One expression scans the
 * whole table, because few of 10,000 connections match and the scan blocks the event loop.
 */
const retrying =
  /^ *\d+: ([0-9A-F]+):([0-9A-F]{4}) ([0-9A-F]+):([0-9A-F]{4}) 01 \S+ 0([14]):\S+ ([0-9A-F]+) +\d+ +(\d+)/gm;

export class SilentPeers {
  readonly #sockets = new Set<Socket>();
  readonly #unacknowledgedMax: number;
  readonly #everyMs: SpanMs;
  #timer: NodeJS.Timeout | null = null;

  constructor(unacknowledged = unacknowledgedMax, everyMs = checkEveryMs) {
    this.#unacknowledgedMax = unacknowledged;
    this.#everyMs = everyMs;
  }

  /** Watches the socket until it closes. */
  watch(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("close", () => this.#sockets.delete(socket));
    this.#checkLater();
  }

  #checkLater(): void {
    if (this.#timer !== null || this.#sockets.size === 0) return;
    this.#timer = setTimeout(() => void this.#check(), this.#everyMs).unref();
  }

  async #check(): Promise<void> {
    // Reading the tables is a quarter of an idle edge's work. A socket with an idle timeout, such as a probe's, closes without it.
    const needed = [...this.#sockets].some(({ timeout }) => !timeout) ? tables : [];
    const texts = await Promise.all(needed.map((file) => readFile(file, "latin1").catch(() => "")));
    const silent = new Set(texts.flatMap((text) => silentPeersIn(text, this.#unacknowledgedMax)));
    if (silent.size > 0)
      for (const socket of this.#sockets)
        if (silent.has(connectionKey(socket.localPort, socket.remoteAddress, socket.remotePort)))
          reset(socket);
    this.#timer = null;
    this.#checkLater();
  }
}

/** The connections (`connectionKey`) with at least `threshold` consecutive unacknowledged retransmissions or probes. */
export function silentPeersIn(table: string, threshold: number): readonly string[] {
  return [...table.matchAll(retrying)].flatMap(
    ([, , localPort = "", host = "", port = "", kind, retransmits = "", probes]) => {
      const unacknowledged = kind === "1" ? Number.parseInt(retransmits, 16) : Number(probes);
      if (unacknowledged < threshold) return [];
      return [connectionKey(Number.parseInt(localPort, 16), hostOf(host), Number.parseInt(port, 16))];
    },
  );
}

function connectionKey(localPort = 0, remoteHost = "", remotePort = 0): string {
  return `${localPort} ${remoteHost.replace(/^::ffff:/, "")} ${remotePort}`;
}

/** The address consists of 32-bit words in host byte order. */
function hostOf(hex: string): string {
  const bytes = Buffer.from(hex, "hex");
  if (endianness() === "LE") bytes.swap32();
  if (bytes.length === 4) return bytes.join(".");
  const groups = Array.from({ length: 8 }, (_, at) => bytes.readUInt16BE(2 * at).toString(16));
  // Format the address as Node formats socket addresses.
  return new SocketAddress({ address: groups.join(":"), family: "ipv6" }).address;
}

/** Shared by all listeners of this process. */
export const silentPeers = new SilentPeers();
