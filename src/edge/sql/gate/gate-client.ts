/** A client's connection to a gate: its TLS negotiation, its first packet, and whether a write to it is blocked. */
import type { Socket } from "node:net";
import { silentPeers } from "../protocol/silent-peers.ts";
import { encryptionDeclined, type SqlTls, tlsAccepted } from "../protocol/sql-tls.ts";
import { StartupParser, type StartupStep } from "../protocol/startup-parser.ts";
import { keepAliveMs } from "../protocol/tcp-retries.ts";
import { send } from "../send.ts";

/** The timeout for the startup packet. PostgreSQL's `authentication_timeout` is 60 s. */
const firstPacketMs = 10_000;

interface ClientEvents {
  received(chunk: Buffer): void;
  /** The client has closed its side. */
  ended(): void;
  /** The connection is lost, or the client has violated the protocol. */
  failed(): void;
  /** The gate has responded to an encryption request, and waits for the client. */
  negotiating(): void;
  unblocked(): void;
}

export class GateClient {
  /** The TCP connection. */
  readonly tcpSocket: Socket;
  /** The socket that carries the protocol: the TCP connection itself, or TLS over it. */
  socket: Socket;
  readonly startupParser: StartupParser;
  /** SESSION-2. The kernel has not accepted the last write yet. */
  isBlocked = false;
  readonly #tls: SqlTls | null;
  readonly #events: ClientEvents;
  readonly #timer: NodeJS.Timeout;

  constructor(socket: Socket, tcpSocket: Socket, tls: SqlTls | null, events: ClientEvents) {
    this.socket = socket;
    this.tcpSocket = tcpSocket;
    this.startupParser = new StartupParser(tls !== null);
    this.#tls = tls;
    this.#events = events;
    this.#timer = setTimeout(events.failed, firstPacketMs);
    socket.setKeepAlive(true, keepAliveMs);
    silentPeers.watch(socket);
    this.#listen();
  }

  /** Whether the first bytes can be from a PostgreSQL client. The length of its first packet begins with a zero. */
  get speaksPostgres(): boolean {
    const { bytes, isSecure, packet } = this.startupParser;
    return bytes[0] === 0 || (this.#tls !== null && !isSecure && packet.kind === "handshake");
  }

  /** Responds to encryption requests. Returns the startup packet or cancel request once it is complete. */
  negotiate(): Extract<StartupStep, { readonly packet: Buffer }> | null {
    const step = this.startupParser.next();
    switch (step.kind) {
      case "incomplete":
        if (this.socket.readableEnded) this.#events.failed();
        else this.socket.resume();
        return null;
      case "invalid":
      case "no-tls":
        this.#events.failed();
        return null;
      case "refused":
        this.socket.write(encryptionDeclined);
        this.#events.negotiating();
        return this.negotiate();
      case "tls":
        if (this.#tls !== null) this.#beginTls(this.#tls, step.handshake);
        return null;
      default:
        this.stopTimer();
        return step;
    }
  }

  /** The caller must have checked the deadline immediately before (SESSION-1). */
  send(bytes: Buffer): void {
    send(this.socket, bytes, this.#onWritten);
    this.isBlocked = this.socket.writableLength > 0;
  }

  stopTimer(): void {
    clearTimeout(this.#timer);
  }

  #beginTls(tls: SqlTls, handshake: Buffer | null): void {
    if (handshake === null) this.socket.write(tlsAccepted);
    this.socket = tls.begin(this.tcpSocket, handshake);
    this.#listen();
    this.#events.negotiating();
  }

  #listen(): void {
    const { received, ended, failed } = this.#events;
    this.socket.on("data", received).on("end", ended).on("error", failed).on("close", failed);
  }

  readonly #onWritten = (): void => {
    if (!this.isBlocked || this.socket.writableLength > 0) return;
    this.isBlocked = false;
    this.#events.unblocked();
  };
}
