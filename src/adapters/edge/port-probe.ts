/** Probes a gate over a connection that stays open, or a replication port by connecting to it. All limits count rounds. */

import { connect, type Socket } from "node:net";
import { gateProbe, type MemberPort, type ProbeResult } from "../../core/model/database/reachability.ts";
import type { Address } from "../../core/model/topology.ts";
import type { PortProbe } from "../../ports/port-probe.ts";

/** Clients also need new connections, which a firewall may block while it passes the established ones. */
const replaceAfterRounds = 20;
/** A new connection has this long to get its first response. The one that it replaces stays open meanwhile. */
const connectWithinRounds = 8;

interface Connection {
  readonly socket: Socket;
  rounds: number;
  hasResponded: boolean;
}

export class TcpPortProbe implements PortProbe {
  result: ProbeResult = "silent";
  readonly #port: MemberPort;
  readonly #address: Address;
  readonly #connections = new Set<Connection>();

  constructor(port: MemberPort, address: Address) {
    this.#port = port;
    this.#address = address;
  }

  send(): void {
    for (const connection of this.#connections) {
      const roundsMax = connectWithinRounds + (connection.hasResponded ? replaceAfterRounds : 0);
      if (roundsMax <= ++connection.rounds) this.#close(connection);
      else if (this.#port === "gate") connection.socket.write(gateProbe.request);
    }
    const hasCurrent = [...this.#connections].some(({ rounds }) => rounds < replaceAfterRounds);
    // A new connection finds a repaired link sooner than TCP's growing retransmission timeout.
    if (this.#port === "replication" || this.result === "silent" || !hasCurrent) this.#connect();
    this.result = "silent";
  }

  disconnect(): void {
    for (const connection of this.#connections) this.#close(connection);
  }

  #connect(): void {
    const socket = connect({ ...this.#address, noDelay: true }).unref();
    const connection = { socket, rounds: 0, hasResponded: false };
    let wasAccepted = false;
    this.#connections.add(connection);
    if (this.#port === "gate") socket.write(gateProbe.request);
    socket
      .on("connect", () => {
        wasAccepted = true;
        if (this.#port === "gate") return;
        this.result = "open";
        this.#close(connection);
      })
      .on("data", (bytes: Buffer) => this.#receive(connection, bytes.toString("latin1")))
      .on("error", ({ code }: NodeJS.ErrnoException) => {
        // A quick reset can overtake the event of the connection.
        if (code === "ECONNRESET") wasAccepted = true;
      })
      .on("close", () => {
        const isRejected = this.#connections.delete(connection) && wasAccepted && !connection.hasResponded;
        if (isRejected && this.result === "silent") this.result = "rejected";
      });
  }

  #receive(connection: Connection, responses: string): void {
    this.result = responses.endsWith(gateProbe.closed) ? "closed" : "open";
    if (connection.hasResponded) return;
    connection.hasResponded = true;
    for (const other of this.#connections) if (other !== connection) this.#close(other);
  }

  #close(connection: Connection): void {
    this.#connections.delete(connection);
    connection.socket.destroy();
  }
}
