/** The server's side of connections between processes: both show their certificates, and the caller judges the other one (`peerOf`). */
import { randomBytes, type X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { Credentials } from "./credentials.ts";
import { type Revalidator, revalidatorFor } from "./revalidation.ts";

/** Who was believed may come back without a new judgement for so long, as long as whom we believe does not change. */
const resumedWithinS = 24 * 3600;
const handshakeMs = 10_000;

export class TlsAcceptor {
  readonly #server: Server;
  #credentials: Credentials;
  #ticketKeys = randomBytes(48);
  /** With what we have shown there. */
  readonly #open = new Map<TLSSocket, X509Certificate>();
  /** Of changes that a handshake may have begun before. */
  readonly #judges = new Set<Revalidator>();

  /** `onSecure`: also for who is not to be believed, so that it can be told why. `onFailure`: there is no connection. */
  constructor(
    credentials: Credentials,
    onSecure: (socket: TLSSocket) => void,
    onFailure: (error: Error, socket: TLSSocket) => void = () => undefined,
  ) {
    this.#credentials = credentials;
    this.#server = createServer({
      ...credentials.options,
      requestCert: true,
      rejectUnauthorized: false,
      handshakeTimeout: handshakeMs,
      sessionTimeout: resumedWithinS,
      ticketKeys: this.#ticketKeys,
    })
      .on("secureConnection", (socket) => {
        if (socket.authorized && this.#isOut(socket)) return void socket.destroy();
        this.#open.set(socket, this.#credentials.certificate);
        socket.once("close", () => this.#open.delete(socket));
        onSecure(socket);
      })
      .on("tlsClientError", (error, socket) => {
        onFailure(error, socket);
        // Node leaves it open if the other side has only ended its half.
        socket.destroy();
      });
  }

  /**
   * For new connections. Those that are open stay, unless the certificate of the other side was revoked. Returns those that were made with a
   * certificate, of either side, whose authority is retired now: they are to end soon.
   */
  replace(credentials: Credentials): readonly TLSSocket[] {
    const before = this.#credentials.texts;
    const { authorities, revoked } = credentials.texts;
    if (before.authorities !== authorities || before.revoked !== revoked) this.#ticketKeys = randomBytes(48);
    this.#credentials = credentials;
    this.#server.setSecureContext({ ...credentials.options, ticketKeys: this.#ticketKeys });
    const judge = revalidatorFor(before, credentials.texts);
    if (judge === null) return [];
    this.#judges.add(judge);
    setTimeout(() => this.#judges.delete(judge), handshakeMs).unref();
    return [...this.#open].flatMap(([socket, own]) => {
      const shown = socket.getPeerX509Certificate();
      const verdict = shown === undefined ? null : judge(shown);
      if (verdict === "revoked") socket.destroy();
      return verdict === "retired" || (verdict === null && judge(own) === "retired") ? [socket] : [];
    });
  }

  /** Its certificate counts no more since its handshake began. */
  #isOut(socket: TLSSocket): boolean {
    const shown = this.#judges.size > 0 ? socket.getPeerX509Certificate() : undefined;
    return shown !== undefined && [...this.#judges].some((judge) => judge(shown) !== null);
  }

  /** `first`: what was read already. The socket must not be used any more. */
  accept(socket: Socket, first: Buffer | null = null): void {
    if (first !== null) socket.unshift(first);
    this.#server.emit("connection", socket);
  }
}
