/** The socket of an SQL client at an edge. Negotiates TLS and reads the startup packet, and then passes all bytes to its session. */

import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import {
  acceptWithSharedBuffer,
  type BorrowedBytes,
  copyIfShared,
} from "../../clients/shared-read-buffer.ts";
import { withLocalDelivery } from "../local-socket.ts";
import { silentPeers } from "../protocol/silent-peers.ts";
import { encryptionDeclined, handshakeFailureAlert, type SqlTls, tlsAccepted } from "../protocol/sql-tls.ts";
import { StartupParser } from "../protocol/startup-parser.ts";
import { send } from "../send.ts";
import { closeGracefully, startupTooLong, tlsRequired } from "../session-end.ts";

/** The timeout for TLS and the startup packet. PostgreSQL gives a client 60 s for these and its password. */
const startupTimeoutMs: SpanMs = 10_000;

export interface SqlClientOwner {
  /** `packet`: the startup packet, or a cancel request. */
  opened(packet: Buffer, isCancel: boolean): void;
  /** `bytes` may be in a shared read buffer, and is valid only during the call (SLAB-1). */
  readonly fromClient: (bytes: BorrowedBytes) => void;
  /** The socket accepts writes again. */
  drained(): void;
  /** The client has closed its sending side, and may still read. */
  ended(): void;
  closed(): void;
}

export class SqlClient {
  readonly #tcp: Socket;
  readonly #owner: SqlClientOwner;
  readonly #tls: SqlTls | null;
  readonly #startupParser: StartupParser;
  readonly #startupTimer: NodeJS.Timeout;
  /** The TCP socket, or the TLS socket on top of it. */
  #socket: Socket;
  #hasStartupPacket = false;
  /** Further input is discarded. */
  #isClosing = false;
  readonly #onBytes = withLocalDelivery((bytes) => this.#receive(bytes));

  constructor(accepted: Socket, owner: SqlClientOwner, tls: SqlTls | null) {
    this.#owner = owner;
    this.#tls = tls;
    this.#startupParser = new StartupParser(tls !== null);
    this.#tcp = acceptWithSharedBuffer(accepted, true, this.#onBytes);
    this.#socket = this.#tcp;
    this.#tcp.setKeepAlive(true, 10_000);
    silentPeers.watch(this.#tcp);
    this.#listenTo(this.#tcp);
    this.#startupTimer = setTimeout(() => this.destroy(), startupTimeoutMs);
  }

  /** Returns false if the caller must wait for `drained`. */
  write(data: string | BorrowedBytes): boolean {
    return send(this.#socket, data);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Resets the connection, which discards unsent output. */
  destroy(): void {
    clearTimeout(this.#startupTimer);
    reset(this.#tcp);
  }

  /** Sends the remaining output, and then closes. */
  closeGracefully(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    clearTimeout(this.#startupTimer);
    closeGracefully(this.#socket);
  }

  #listenTo(socket: Socket): void {
    socket
      .on("drain", () => this.#owner.drained())
      .on("end", () => {
        if (this.#isClosing) return;
        if (this.#hasStartupPacket) this.#owner.ended();
        else this.destroy();
      })
      .on("error", () => this.destroy())
      .on("close", () => {
        clearTimeout(this.#startupTimer);
        this.#owner.closed();
      });
  }

  #receive(bytes: BorrowedBytes): void {
    if (this.#isClosing) return;
    if (this.#hasStartupPacket) return this.#owner.fromClient(bytes);
    this.#startupParser.append(copyIfShared(bytes));
    this.#negotiate();
  }

  #negotiate(): void {
    const step = this.#startupParser.next();
    switch (step.kind) {
      case "incomplete":
        return;
      case "invalid":
        if (step.isTooLong) this.#socket.write(startupTooLong);
        return this.closeGracefully();
      case "no-tls":
        this.#socket.write(handshakeFailureAlert);
        return this.closeGracefully();
      case "refused":
        this.#socket.write(encryptionDeclined);
        return this.#negotiate();
      case "tls":
        if (step.handshake === null) this.#socket.write(tlsAccepted);
        if (this.#tls !== null) this.#beginTls(this.#tls, step.handshake);
        return;
      case "cancel":
      case "start":
        return this.#startSession(step.packet, step.rest, step.kind === "cancel");
      default:
        return step satisfies never;
    }
  }

  #beginTls(tls: SqlTls, handshake: Buffer | null): void {
    const secure = tls.begin(this.#tcp, handshake);
    this.#socket = secure;
    this.#listenTo(secure.on("data", this.#onBytes));
  }

  #startSession(packet: Buffer, rest: Buffer, isCancel: boolean): void {
    // libpq before 17 sends cancel requests in plain text, even for a TLS session.
    if (this.#tls?.isRequired && !this.#startupParser.isSecure && !isCancel) {
      this.#socket.write(tlsRequired);
      return this.closeGracefully();
    }
    clearTimeout(this.#startupTimer);
    this.#hasStartupPacket = true;
    this.#owner.opened(packet, isCancel);
    if (rest.length > 0) this.#owner.fromClient(rest);
  }
}
