/**
 * The client side of connections between processes.
 *
 * - No data is sent before the peer has proven the expected identity.
 * - Plain text is used only with a peer that has no TLS, and only until TLS is required (`isRequired`).
 */
import { connect as connectPlain, type Socket } from "node:net";
import { type ClientTrust, KnownServers } from "./known-servers.ts";
import type { ExpectedPeer } from "./peer.ts";

export interface DialTarget {
  readonly host: string;
  readonly port: number;
}

/** How long a peer is remembered as plain-text. A longer time delays its switch to TLS. */
const plainForMs = 10_000;
/** The errors that a handshake with a plain-text server produces. */
const plainTextErrors = /WRONG_VERSION|PACKET_LENGTH|ECONNRESET|UNEXPECTED_EOF|HTTP_REQUEST/;

export class Dialer {
  readonly #trust: ClientTrust;
  readonly #servers: KnownServers;
  readonly #plainUntil = new Map<string, number>();

  constructor(trust: ClientTrust) {
    this.#trust = trust;
    this.#servers = new KnownServers(trust);
  }

  /** Calls back once, with a connection or an error. */
  dial(
    target: DialTarget,
    expected: ExpectedPeer,
    timeoutMs: number,
    callback: (error: Error | null, socket: Socket | null) => void,
  ): void {
    const { credentials, isRequired } = this.#trust;
    const addressKey = `${target.host}:${target.port}`;
    const isPlain = !isRequired && performance.now() < (this.#plainUntil.get(addressKey) ?? 0);
    if (credentials === null || isPlain) return this.#dialPlain(target, timeoutMs, callback);
    const socket = this.#servers.greet(target, addressKey, credentials, expected, (error) => finish(error));
    const finish = once((error: Error | null) => {
      clearTimeout(timer);
      if (error === null) return callback(null, socket);
      socket.destroy();
      callback(error, null);
    });
    const timer = setTimeout(() => finish(timedOut(timeoutMs)), timeoutMs);
    socket
      .setNoDelay(true)
      .setKeepAlive(true, 60_000)
      .on("error", (error: NodeJS.ErrnoException) => {
        if (
          finish.isOver ||
          this.#trust.isRequired ||
          !plainTextErrors.test(`${error.code} ${error.message}`)
        )
          return finish(error);
        finish.isOver = true;
        clearTimeout(timer);
        this.#plainUntil.set(addressKey, performance.now() + plainForMs);
        this.#dialPlain(target, timeoutMs, callback);
      });
  }

  #dialPlain(
    target: DialTarget,
    timeoutMs: number,
    callback: (error: Error | null, socket: Socket | null) => void,
  ): void {
    const socket = connectPlain({ ...target, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 });
    const finish = once((error: Error | null) => {
      clearTimeout(timer);
      if (error !== null) socket.destroy();
      callback(error, error === null ? socket : null);
    });
    const timer = setTimeout(() => finish(timedOut(timeoutMs)), timeoutMs);
    socket.once("connect", () => finish(null)).on("error", finish);
  }
}

function timedOut(timeoutMs: number): Error {
  return Object.assign(new Error(`no connection within ${timeoutMs} ms`), {
    code: "UND_ERR_CONNECT_TIMEOUT",
  });
}

interface Once {
  (error: Error | null): void;
  isOver: boolean;
}

function once(call: (error: Error | null) => void): Once {
  const guarded = Object.assign(
    (error: Error | null) => {
      if (guarded.isOver) return;
      guarded.isOver = true;
      call(error);
    },
    { isOver: false },
  );
  return guarded;
}
