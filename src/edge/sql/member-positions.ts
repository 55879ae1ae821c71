/** Asks gates for the WAL positions of their members, over one connection for each gate (`position-wire.ts`). */

import type { Socket } from "node:net";
import type { RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { BorrowedBytes } from "../clients/shared-read-buffer.ts";
import type { GateDialer } from "./gate-dialer.ts";
import { type GatePosition, type PositionResponse, positionGreeting } from "./position-wire.ts";

/** Enough for a new TLS connection at a round trip of 300 ms. */
const timeoutMs: SpanMs = 1000;
const retryAfterMs: SpanMs = 250;
const idleMaxMs: SpanMs = 55_000;
/** A standby that restarts may replay from an earlier position, so a reading is reused only for less than a restart takes. */
const recentForMs: SpanMs = 100;
const responseMaxBytes = 1024;

interface GateLocation {
  readonly gate: Address;
  readonly region: RegionName;
}

export class MemberPositions {
  readonly #dialer: GateDialer;
  readonly #links = new Map<string, PositionLink>();

  constructor(dialer: GateDialer) {
    this.#dialer = dialer;
  }

  /** Resolves with a reading that was taken after this call, or with null if the gate does not respond. */
  read(member: GateLocation): Promise<GatePosition | null> {
    return this.#linkTo(member).read();
  }

  /** The last reading, if it has only just arrived. */
  recent(member: GateLocation): GatePosition | null {
    return this.#linkTo(member).recent;
  }

  /** Opens the connection ahead of a `read`. */
  prepare(member: GateLocation): void {
    const link = this.#linkTo(member);
    if (!link.isOpen) void link.read();
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
  }

  #linkTo(member: GateLocation): PositionLink {
    const key = `${member.region} ${member.gate.host}:${member.gate.port}`;
    const link = this.#links.get(key) ?? new PositionLink(this.#dialer, member);
    this.#links.set(key, link);
    return link;
  }
}

interface Connection {
  readonly socket: Socket;
  /** The requests without a response, oldest first. */
  readonly pending: PromiseWithResolvers<GatePosition | null>[];
  readonly idleTimer: NodeJS.Timeout;
  isReady: boolean;
  served: number;
  text: string;
}

class PositionLink {
  readonly #dialer: GateDialer;
  readonly #member: GateLocation;
  #connection: Connection | null = null;
  /** The request that all callers of this turn of the event loop share. */
  #batch: PromiseWithResolvers<GatePosition | null> | null = null;
  #last: { readonly at: InstantMs; readonly reading: GatePosition } | null = null;
  /** Set from a failure until the next response. Meanwhile no caller waits for the gate. */
  #failedAt: InstantMs | null = null;

  constructor(dialer: GateDialer, member: GateLocation) {
    this.#dialer = dialer;
    this.#member = member;
  }

  get isOpen(): boolean {
    return this.#connection !== null;
  }

  get recent(): GatePosition | null {
    return this.#last !== null && monotonicNow() < this.#last.at + recentForMs ? this.#last.reading : null;
  }

  read(): Promise<GatePosition | null> {
    if (this.#failedAt !== null) {
      if (!this.isOpen && this.#failedAt + retryAfterMs <= monotonicNow())
        this.#send(Promise.withResolvers());
      return Promise.resolve(null);
    }
    if (this.#batch !== null) return this.#batch.promise;
    const batch = Promise.withResolvers<GatePosition | null>();
    this.#batch = batch;
    setImmediate(() => {
      if (this.#batch !== batch) return;
      this.#batch = null;
      this.#send(batch);
    });
    return batch.promise;
  }

  close(): void {
    this.#batch?.resolve(null);
    this.#batch = null;
    if (this.#connection !== null) this.#disconnect(this.#connection);
  }

  #send(request: PromiseWithResolvers<GatePosition | null>): void {
    const { gate, region } = this.#member;
    const before = this.#connection;
    if (before?.pending.length === 0 && this.#dialer.isOutdated(before.socket, gate, region))
      this.#disconnect(before);
    const connection = this.#connection ?? this.#connect();
    connection.pending.push(request);
    connection.idleTimer.refresh();
    if (connection.isReady) connection.socket.write("\n");
    const withinMs = timeoutMs + (connection.isReady ? 0 : this.#dialer.extraConnectMs(gate));
    const timer = setTimeout(() => this.#disconnect(connection), withinMs);
    void request.promise.then(() => clearTimeout(timer));
  }

  #connect(): Connection {
    const { gate, region } = this.#member;
    const socket = this.#dialer.connect(
      gate,
      region,
      (bytes) => this.#receive(connection, bytes),
      () => {
        connection.isReady = true;
        socket.write(positionGreeting + "\n".repeat(connection.pending.length));
      },
    );
    const disconnect = () => this.#disconnect(connection);
    const idleTimer = setTimeout(disconnect, idleMaxMs).unref();
    const connection: Connection = { socket, pending: [], idleTimer, isReady: false, served: 0, text: "" };
    socket.on("end", disconnect).on("error", disconnect).on("close", disconnect);
    this.#connection = connection;
    return connection;
  }

  #receive(connection: Connection, bytes: BorrowedBytes): void {
    const lines = (connection.text + bytes.toString("latin1")).split("\n");
    connection.text = lines.pop() ?? "";
    for (const line of lines) {
      const response = parseResponse(line);
      if (response === null) return this.#disconnect(connection);
      this.#failedAt = null;
      this.#last = { at: monotonicNow(), reading: response };
      for (const request of connection.pending.splice(0, response.requests - connection.served))
        request.resolve(response);
      connection.served = response.requests;
    }
    if (responseMaxBytes < connection.text.length) this.#disconnect(connection);
  }

  #disconnect(connection: Connection): void {
    if (this.#connection !== connection) return;
    this.#connection = null;
    this.#last = null;
    if (0 < connection.pending.length) this.#failedAt = monotonicNow();
    clearTimeout(connection.idleTimer);
    connection.socket.destroy();
    for (const request of connection.pending.splice(0)) request.resolve(null);
  }
}

/** Gates are trusted, as for state reports, but one may send a PostgreSQL error instead. */
function parseResponse(line: string): PositionResponse | null {
  try {
    const response = JSON.parse(line) as PositionResponse;
    return Number.isInteger(response.requests) ? response : null;
  } catch {
    return null;
  }
}
