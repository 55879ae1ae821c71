/** A client of PostgreSQL at an edge: what it says before its session begins is answered here, over TLS or not. */

import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import { acceptWithSlab, kept, type Piece } from "../../clients/slab.ts";
import { withLocalDelivery } from "../local-socket.ts";
import { ClientOpening } from "../protocol/client-opening.ts";
import { silentPeers } from "../protocol/silent-peers.ts";
import { inPlainText, noTls, type SqlTls, takesTls } from "../protocol/sql-tls.ts";
import { send } from "../send.ts";
import { closeInOrder, plainRefused } from "../session-end.ts";

/** For TLS and the start-up packet. PostgreSQL gives a client 60 s for these and its password. */
const opensWithinMs: SpanMs = 10_000;

export interface SqlClientOwner {
  /** `packet`: its start-up packet, or its request to cancel a statement, which is answered by closing. */
  opened(packet: Buffer, isCancel: boolean): void;
  /** SLAB-1 holds for `bytes`. */
  said(bytes: Buffer): void;
  /** It takes more. */
  drained(): void;
  /** It says nothing more, and still listens. */
  ended(): void;
  /** Its connection is gone. */
  closed(): void;
}

export class SqlClient {
  readonly #carrier: Socket;
  readonly #owner: SqlClientOwner;
  readonly #tls: SqlTls | null;
  readonly #opening: ClientOpening;
  readonly #openingTimer: NodeJS.Timeout;
  /** What it is written to and read from: its TCP connection, or TLS over that. */
  #socket: Socket;
  #isOpen = false;
  /** What it still says is dropped. */
  #isLeaving = false;
  readonly #onBytes = withLocalDelivery((bytes) => this.#take(bytes));

  constructor(accepted: Socket, owner: SqlClientOwner, tls: SqlTls | null) {
    this.#owner = owner;
    this.#tls = tls;
    this.#opening = new ClientOpening(tls !== null);
    this.#carrier = acceptWithSlab(accepted, true, this.#onBytes);
    this.#socket = this.#carrier;
    this.#carrier.setKeepAlive(true, 10_000);
    silentPeers.watch(this.#carrier);
    this.#listenTo(this.#carrier);
    this.#openingTimer = setTimeout(() => this.destroy(), opensWithinMs);
  }

  /** False: wait until it has `drained`. */
  write(piece: Piece): boolean {
    return send(this.#socket, piece);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** With a reset: what it has not read yet does not reach it any more. */
  destroy(): void {
    clearTimeout(this.#openingTimer);
    reset(this.#carrier);
  }

  /** What was written still goes out, and nothing comes in any more. */
  closeInOrder(): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    clearTimeout(this.#openingTimer);
    closeInOrder(this.#socket);
  }

  #listenTo(socket: Socket): void {
    socket
      .on("drain", () => this.#owner.drained())
      .on("end", () => {
        if (this.#isLeaving) return;
        if (this.#isOpen) this.#owner.ended();
        else this.destroy();
      })
      .on("error", () => this.destroy())
      .on("close", () => {
        clearTimeout(this.#openingTimer);
        this.#owner.closed();
      });
  }

  #take(bytes: Buffer): void {
    if (this.#isLeaving) return;
    if (this.#isOpen) return this.#owner.said(bytes);
    this.#opening.take(kept(bytes));
    this.#open();
  }

  #open(): void {
    const step = this.#opening.next();
    switch (step.kind) {
      case "incomplete":
        return;
      case "nonsense":
        return this.closeInOrder();
      case "no-tls":
        this.#socket.write(noTls);
        return this.closeInOrder();
      case "refused":
        this.#socket.write(inPlainText);
        return this.#open();
      case "tls":
        if (step.handshake === null) this.#socket.write(takesTls);
        if (this.#tls !== null) this.#begin(this.#tls, step.handshake);
        return;
      case "cancel":
      case "start":
        return this.#enter(step.packet, step.rest, step.kind === "cancel");
      default:
        return step satisfies never;
    }
  }

  #begin(tls: SqlTls, handshake: Buffer | null): void {
    const secure = tls.begin(this.#carrier, handshake);
    this.#socket = secure;
    this.#listenTo(secure.on("data", this.#onBytes));
  }

  #enter(packet: Buffer, rest: Buffer, isCancel: boolean): void {
    // A request to cancel tells nothing and comes in plain text from libpq before 17, whatever the session does.
    if (this.#tls?.isRequired && !this.#opening.isSecure && !isCancel) {
      this.#socket.write(plainRefused);
      return this.closeInOrder();
    }
    clearTimeout(this.#openingTimer);
    this.#isOpen = true;
    this.#owner.opened(packet, isCancel);
    if (rest.length > 0) this.#owner.said(rest);
  }
}
