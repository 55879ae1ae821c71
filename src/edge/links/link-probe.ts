/**
 * Probes one edge of another region, over a connection to its admin address that stays open.
 *
 * Each probe is one byte. Each response is a line of JSON with the regions that the other edge reaches (`PeerLink.reaches`).
 * Its `BusyInstances` are further entries, under keys that no region has, so that older edges ignore them.
 * A probe of `acceptsRepeat` may get an empty line instead, which repeats the last response. Older edges send and count any byte.
 */
import type { Socket } from "node:net";
import { z } from "zod";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import {
  afterProbe,
  afterRefusal,
  afterResponse,
  disconnectAfterProbes,
  type PeerEdge,
  type PeerLink,
  unknownLink,
} from "../../core/traffic/distance/link-health.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { RelayClient } from "../../host/instances/relay-client.ts";
import { monotonicNow } from "../../host/monotonic.ts";

/** The target of the CONNECT request that opens a probe connection. */
export const probeAuthority = "probe.invalid:1";

const reconnectAfterMs: SpanMs = 1000;
const busyPrefix = "#";
const acceptsRepeat = "=";
const lineMaxLength = 16_384;
const reachableRegionsSchema = z.record(z.string(), z.number());
const unreachableCodes = new Set([
  "ETIMEDOUT",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EHOSTDOWN",
  "ENETDOWN",
  "EAI_AGAIN",
]);

/** Whether an error means that nothing came back. A refusal proves that the link works. */
export function isUnreachable(error: unknown): boolean {
  return unreachableCodes.has((error as NodeJS.ErrnoException).code ?? "");
}

export class LinkProbe implements PeerLink {
  readonly region: string;
  readonly admin: Address;
  health = unknownLink;
  reaches: PeerLink["reaches"] = {};
  readonly #client: RelayClient;
  readonly #onBusy: (instances: readonly number[]) => void;
  #socket: Socket | null = null;
  /** Send times of the probes in flight, oldest first. */
  #sentAt: InstantMs[] = [];
  #connectAt: InstantMs = 0;
  #isClosed = false;

  constructor(
    { region, admin }: PeerEdge,
    client: RelayClient,
    onBusy: (instances: readonly number[]) => void,
  ) {
    this.#onBusy = onBusy;
    this.region = region;
    this.admin = admin;
    this.#client = client;
  }

  probe(): void {
    this.health = afterProbe(this.health);
    if (this.#socket === null) {
      if (this.#connectAt <= monotonicNow()) void this.#connect();
    } else if (this.#sentAt.length < disconnectAfterProbes) {
      this.#sentAt.push(monotonicNow());
      this.#socket.write(acceptsRepeat);
    } else {
      // A new connection finds a repaired link sooner than TCP's growing retransmission timeout.
      this.#socket.destroy();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.destroy();
  }

  async #connect(): Promise<void> {
    this.#connectAt = Number.POSITIVE_INFINITY;
    try {
      const socket = await this.#client.connectThrough(this, probeAuthority);
      if (this.#isClosed) socket.destroy();
      else this.#attach(socket);
    } catch (error) {
      if (!isUnreachable(error)) this.health = afterRefusal(this.health);
    }
    this.#connectAt = monotonicNow() + reconnectAfterMs;
  }

  #attach(socket: Socket): void {
    this.#socket = socket;
    this.#sentAt = [];
    let partialLine = "";
    socket.on("data", (bytes: Buffer) => {
      const lines = (partialLine + bytes.toString("latin1")).split("\n");
      partialLine = lines.pop() ?? "";
      if (lineMaxLength < partialLine.length) socket.destroy();
      for (const line of lines) this.#receive(line);
    });
    socket.on("close", () => {
      this.#socket = null;
    });
  }

  #receive(line: string): void {
    const sentAt = this.#sentAt.shift();
    if (sentAt === undefined) return;
    this.health = afterResponse(this.health, monotonicNow() - sentAt, this.#sentAt.length);
    if (line !== "") this.reaches = readAs(reachableRegionsSchema, line) ?? {};
    const busy = Object.entries(this.reaches).flatMap(([key, hash]) =>
      key.startsWith(busyPrefix) ? hash : [],
    );
    if (0 < busy.length) this.#onBusy(busy);
  }
}

export interface ProbedEdge {
  /** The regions that this edge reaches directly, each with the link's cost in milliseconds. */
  reachableRegions(): PeerLink["reaches"];
  busyInstances(): readonly number[];
}

/** The other end of a `LinkProbe`. */
export function respondToProbes(socket: Socket, edge: ProbedEdge): void {
  const response = () => ({
    ...edge.reachableRegions(),
    ...Object.fromEntries(edge.busyInstances().map((hash, index) => [busyPrefix + index, hash])),
  });
  let lastLine = "";
  socket
    .setTimeout(10_000, () => socket.destroy())
    .on("end", () => socket.destroy())
    .on("data", (probes: Buffer) => {
      if (disconnectAfterProbes < probes.length || socket.writableNeedDrain) return void socket.destroy();
      const line = JSON.stringify(response());
      const isRepeat = line === lastLine && probes.includes(acceptsRepeat);
      lastLine = line;
      socket.write(`${isRepeat ? "" : line}\n`.repeat(probes.length));
    });
}
