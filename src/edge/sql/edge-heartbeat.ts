/**
 * How a gate knows that a region's edges are there: each edge with sessions at a gate elsewhere tells it so each second.
 *
 * Agents say when a region is lost. An agent alone may be gone, or restart, while its region's edges serve: the gate ends the
 * sessions of a lost region only when it hears no edge of that region either. In a region with several hosts, all of this holds for
 * each host, under its name.
 *
 * - The first byte is no start-up packet's, whose length begins with zeros: a gate that does not know heartbeats closes the
 *   connection, and is tried again after longer and longer pauses.
 */

import type { Socket } from "node:net";
import type { RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { reset } from "../clients/reset.ts";
import type { GateDialer } from "./gate-dialer.ts";

const beatEveryMs: SpanMs = 1000;
/** After three lost beats a region counts as silent, and an edge connects again. */
const silentMs: SpanMs = 3000;
const longestPauseMs: SpanMs = 30_000;
const greeting = "HOLDFAST-EDGE";
const greetingLine = new RegExp(`^${greeting} ([a-z0-9-]{1,63})\n`);
/** More than there are regions: names that nobody has cannot pile up. */
const regionsMax = 1000;

/** An edge's side: one connection to the gate that its sessions go to. */
export class EdgeHeartbeat {
  readonly #line: string;
  readonly #dialer: GateDialer;
  readonly #gateOf: () => Address | null;
  #timer: NodeJS.Timeout | null = null;
  #gate: Address | null = null;
  #socket: Socket | null = null;
  #isRelayed = false;
  #answeredAt: InstantMs = 0;
  #pauseMs = beatEveryMs;
  #retryAt: InstantMs = 0;

  /** `gateOf`: where to be heard now; null: nowhere. */
  constructor(region: RegionName, dialer: GateDialer, gateOf: () => Address | null) {
    this.#dialer = dialer;
    this.#line = `${greeting} ${region}\n`;
    this.#gateOf = gateOf;
  }

  /** To be called when there may be a gate to be heard by; it ends by itself when there is none. */
  start(): void {
    if (this.#timer !== null || this.#gateOf() === null) return;
    this.#timer = setInterval(() => this.#beat(), beatEveryMs);
    this.#beat();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#drop();
  }

  #beat(): void {
    const gate = this.#gateOf();
    if (gate === null) return this.stop();
    const now = monotonicNow();
    const isRelayed = 0 < this.#dialer.extraConnectMs(gate);
    if (gate.host !== this.#gate?.host || gate.port !== this.#gate.port || isRelayed !== this.#isRelayed) {
      this.#isRelayed = isRelayed;
      this.#drop();
      this.#gate = gate;
      this.#pauseMs = beatEveryMs;
      this.#retryAt = now;
    }
    if (this.#socket !== null && this.#answeredAt + silentMs < now) this.#drop();
    if (this.#socket !== null) this.#socket.write(this.#line);
    else if (this.#retryAt <= now) this.#connect(gate, now);
  }

  #connect(gate: Address, now: InstantMs): void {
    this.#answeredAt = now;
    this.#retryAt = now + this.#pauseMs;
    this.#pauseMs = Math.min(2 * this.#pauseMs, longestPauseMs);
    const socket = this.#dialer.connectPlain(gate);
    this.#socket = socket;
    socket
      .on("data", () => {
        this.#answeredAt = monotonicNow();
        this.#pauseMs = beatEveryMs;
      })
      .on("error", () => undefined)
      .on("close", () => {
        if (this.#socket === socket) this.#socket = null;
      });
    socket.write(this.#line);
  }

  #drop(): void {
    if (this.#socket !== null) reset(this.#socket);
    this.#socket = null;
  }
}

/** A gate's side. */
export class HeardEdges {
  readonly #heardAt = new Map<RegionName, InstantMs>();
  readonly #sockets = new Set<Socket>();
  readonly #share: (region: RegionName) => void;

  /** `share`: tells the gate's other processes, because a heartbeat reaches only one of them. */
  constructor(share: (region: RegionName) => void = () => undefined) {
    this.#share = share;
  }

  hear(region: RegionName): void {
    // Every new session counts as a beat, and there can be thousands in a second.
    if (monotonicNow() < (this.#heardAt.get(region) ?? Number.NEGATIVE_INFINITY) + beatEveryMs / 10) return;
    this.learn(region);
    this.#share(region);
  }

  learn(region: RegionName): void {
    if (this.#heardAt.size < regionsMax || this.#heardAt.has(region))
      this.#heardAt.set(region, monotonicNow());
  }

  isSilent(region: RegionName): boolean {
    return (this.#heardAt.get(region) ?? Number.NEGATIVE_INFINITY) + silentMs <= monotonicNow();
  }

  /** Takes over a connection on which `first` came and nothing was said yet. False: it is no edge. */
  attend(socket: Socket, first: Buffer): boolean {
    const region = greetingLine.exec(first.toString("latin1"))?.[1];
    if (region === undefined) return false;
    const answer = () => {
      this.hear(region);
      // An edge that reads no answers gets none: they would pile up here.
      if (socket.writableLength === 0) socket.write("\n");
    };
    this.#sockets.add(socket);
    socket
      .on("data", answer)
      .on("end", () => socket.destroy())
      .on("close", () => this.#sockets.delete(socket));
    answer();
    return true;
  }

  close(): void {
    for (const socket of this.#sockets) reset(socket);
  }
}
