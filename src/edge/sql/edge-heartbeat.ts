/**
 * Heartbeats from edges to gates. An edge that has sessions at a remote gate sends that gate a heartbeat every second.
 *
 * Agents report lost regions, but a region's edges may still serve while its agent is down. So the gate closes the sessions of a lost
 * region only when its heartbeats have stopped too. In a region with several hosts, this applies to each host, by host name.
 *
 * A heartbeat is not a valid startup packet, which begins with a zero byte. An older gate therefore closes the connection, and the edge
 * reconnects with exponential backoff.
 */

import type { Socket } from "node:net";
import type { HostName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import type { Reachability } from "../../core/sql/dead-connection.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { reset } from "../clients/reset.ts";
import type { GateDialer } from "./gate-dialer.ts";

const heartbeatEveryMs: SpanMs = 1000;
/** After three missed heartbeats a region counts as silent, and an edge connects again. */
const silentMs: SpanMs = 3000;
const backoffMaxMs: SpanMs = 30_000;
const greeting = "HOLDFAST-EDGE";
const greetingLine = new RegExp(`^${greeting} ([a-z0-9-]{1,63})\n`);
/** DEADLINK-3. */
const deadConnectionLine = "DEAD-CONNECTION\n";
/** A probe without a response is sent again on a new connection, which may take another path. */
const probeTimeoutMs: SpanMs = 1000;
/** Bounds the memory used if peers send invalid region names. */
const regionsMax = 1000;

/** An edge's side: one connection to the gate that its sessions go to. */
export class EdgeHeartbeat {
  readonly #heartbeatLine: string;
  readonly #dialer: GateDialer;
  readonly #gateOf: () => Address | null;
  #timer: NodeJS.Timeout | null = null;
  #gate: Address | null = null;
  #socket: Socket | null = null;
  #isRelayed = false;
  #respondedAt: InstantMs = 0;
  #backoffMs = heartbeatEveryMs;
  #retryAt: InstantMs = 0;

  /** `gateOf`: returns the gate that needs heartbeats now, or null if none does. */
  constructor(host: HostName, dialer: GateDialer, gateOf: () => Address | null) {
    this.#dialer = dialer;
    this.#heartbeatLine = `${greeting} ${host}\n`;
    this.#gateOf = gateOf;
  }

  /** Starts sending heartbeats if a gate needs them. They stop automatically when none does. */
  start(): void {
    if (this.#timer !== null || this.#gateOf() === null) return;
    this.#timer = setInterval(() => this.#sendHeartbeat(), heartbeatEveryMs);
    this.#sendHeartbeat();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#disconnect();
  }

  #sendHeartbeat(): void {
    const gate = this.#gateOf();
    if (gate === null) return this.stop();
    const now = monotonicNow();
    const isRelayed = 0 < this.#dialer.extraConnectMs(gate);
    if (gate.host !== this.#gate?.host || gate.port !== this.#gate.port || isRelayed !== this.#isRelayed) {
      this.#isRelayed = isRelayed;
      this.#disconnect();
      this.#gate = gate;
      this.#backoffMs = heartbeatEveryMs;
      this.#retryAt = now;
    }
    if (this.#socket !== null && this.#respondedAt + silentMs < now) this.#disconnect();
    if (this.#socket !== null) this.#socket.write(this.#heartbeatLine);
    else if (this.#retryAt <= now) this.#connect(gate, now);
  }

  #connect(gate: Address, now: InstantMs): void {
    this.#respondedAt = now;
    this.#retryAt = now + this.#backoffMs;
    this.#backoffMs = Math.min(2 * this.#backoffMs, backoffMaxMs);
    const socket = this.#dialer.connectPlain(gate);
    this.#socket = socket;
    socket
      .on("data", () => {
        this.#respondedAt = monotonicNow();
        this.#backoffMs = heartbeatEveryMs;
      })
      .on("error", () => undefined)
      .on("close", () => {
        if (this.#socket === socket) this.#socket = null;
      });
    socket.write(this.#heartbeatLine);
  }

  #disconnect(): void {
    if (this.#socket !== null) reset(this.#socket);
    this.#socket = null;
  }
}

/** Heartbeats on a new connection, which show whether a gate is reachable while a session's connection stalls. */
export class GateProbe {
  readonly #heartbeatLine: string;
  readonly #dialer: GateDialer;
  readonly #gate: Address;
  #socket: Socket | null = null;
  /** Null while no heartbeat awaits its response. */
  #sentAt: InstantMs | null = null;
  reachability: Reachability | null = null;

  constructor(host: HostName, dialer: GateDialer, gate: Address) {
    this.#heartbeatLine = `${greeting} ${host}\n`;
    this.#dialer = dialer;
    this.#gate = gate;
  }

  /** Sends a heartbeat unless one is in flight. */
  send(): void {
    const now = monotonicNow();
    if (this.#sentAt !== null && now < this.#sentAt + probeTimeoutMs) return;
    if (this.#sentAt !== null) this.close();
    this.#sentAt = now;
    this.#socket ??= this.#dialer
      .connectPlain(this.#gate)
      .on("data", () => this.#responded())
      .on("error", () => undefined);
    this.#socket.write(this.#heartbeatLine);
  }

  /** DEADLINK-3. */
  reportDeadConnection(): void {
    this.#socket?.write(deadConnectionLine);
  }

  close(): void {
    // Not a reset, which would discard a report that is still in transit.
    this.#socket?.destroy();
    this.#socket = null;
    this.reachability = null;
  }

  #responded(): void {
    if (this.#sentAt === null) return;
    this.reachability = { from: this.reachability?.from ?? monotonicNow(), until: this.#sentAt };
    this.#sentAt = null;
  }
}

/** The gate's side: records when each region's last heartbeat arrived. */
export class EdgeLiveness {
  readonly #lastHeartbeatAt = new Map<HostName, InstantMs>();
  readonly #sockets = new Set<Socket>();
  readonly #broadcast: (host: HostName) => void;
  /** Called with the address of an edge that has found a dead connection. */
  onDeadConnection: (address: string) => void = () => undefined;

  /** `broadcast` notifies the gate's other processes, because a heartbeat reaches only one of them. */
  constructor(broadcast: (host: HostName) => void = () => undefined) {
    this.#broadcast = broadcast;
  }

  recordHeartbeat(host: HostName): void {
    // Every new session counts as a heartbeat, and there can be thousands in a second.
    if (
      monotonicNow() <
      (this.#lastHeartbeatAt.get(host) ?? Number.NEGATIVE_INFINITY) + heartbeatEveryMs / 10
    )
      return;
    this.recordLocally(host);
    this.#broadcast(host);
  }

  recordLocally(host: HostName): void {
    if (this.#lastHeartbeatAt.size < regionsMax || this.#lastHeartbeatAt.has(host))
      this.#lastHeartbeatAt.set(host, monotonicNow());
  }

  isSilent(host: HostName): boolean {
    return (this.#lastHeartbeatAt.get(host) ?? Number.NEGATIVE_INFINITY) + silentMs <= monotonicNow();
  }

  /** Takes over a connection whose first bytes are `firstBytes`. Returns false if they are not a heartbeat. */
  tryAccept(socket: Socket, firstBytes: Buffer): boolean {
    const region = greetingLine.exec(firstBytes.toString("latin1"))?.[1];
    if (region === undefined) return false;
    const respond = () => {
      this.recordHeartbeat(region);
      // Skip the response if the edge is not reading, so that the write buffer stays bounded.
      if (socket.writableLength === 0) socket.write("\n");
    };
    this.#sockets.add(socket);
    socket
      .on("data", (bytes: Buffer) => {
        respond();
        if (bytes.includes(deadConnectionLine) && socket.remoteAddress)
          this.onDeadConnection(socket.remoteAddress);
      })
      .on("end", () => socket.destroy())
      .on("close", () => this.#sockets.delete(socket));
    respond();
    return true;
  }

  close(): void {
    for (const socket of this.#sockets) reset(socket);
  }
}
