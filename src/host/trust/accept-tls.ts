/** The server side of mutual TLS between processes. The caller checks the peer's identity (`peerOf`). */
import { randomBytes, type X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { Credentials } from "./credentials.ts";
import { type Revalidator, revalidatorFor } from "./revalidation.ts";

/** How long a verified client may resume its session, unless the trusted CAs or CRLs change. */
const sessionTimeoutSeconds = 24 * 3600;
const handshakeMs = 10_000;

export class TlsAcceptor {
  readonly #server: Server;
  #credentials: Credentials;
  #ticketKeys = randomBytes(48);
  /** Open connections, with the certificate that this side presented. */
  readonly #open = new Map<TLSSocket, X509Certificate>();
  /** Checks for recent trust changes, which a handshake in progress may predate. */
  readonly #revalidators = new Set<Revalidator>();

  /**
   * `onSecure` is also called for untrusted clients, so that they can be told the reason. `onFailure` reports
   * a failed handshake.
   */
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
      sessionTimeout: sessionTimeoutSeconds,
      ticketKeys: this.#ticketKeys,
    })
      .on("secureConnection", (socket) => {
        if (socket.authorized && this.#wasInvalidated(socket)) return void socket.destroy();
        this.#open.set(socket, this.#credentials.certificate);
        socket.once("close", () => this.#open.delete(socket));
        onSecure(socket);
      })
      .on("tlsClientError", (error, socket) => {
        onFailure(error, socket);
        // Node leaves the socket open if the peer has only half-closed it.
        socket.destroy();
      });
  }

  /**
   * Uses new credentials for new connections, and closes those of revoked peers. Returns the connections on
   * which either certificate is from a retired CA; the caller must close them soon.
   */
  replace(credentials: Credentials): readonly TLSSocket[] {
    const before = this.#credentials.texts;
    const { authorities, revoked } = credentials.texts;
    if (before.authorities !== authorities || before.revoked !== revoked) this.#ticketKeys = randomBytes(48);
    this.#credentials = credentials;
    this.#server.setSecureContext({ ...credentials.options, ticketKeys: this.#ticketKeys });
    const revalidate = revalidatorFor(before, credentials.texts);
    if (revalidate === null) return [];
    this.#revalidators.add(revalidate);
    setTimeout(() => this.#revalidators.delete(revalidate), handshakeMs).unref();
    return [...this.#open].flatMap(([socket, ownCertificate]) => {
      const peerCertificate = socket.getPeerX509Certificate();
      const verdict = peerCertificate === undefined ? null : revalidate(peerCertificate);
      if (verdict === "revoked") socket.destroy();
      return verdict === "retired" || (verdict === null && revalidate(ownCertificate) === "retired")
        ? [socket]
        : [];
    });
  }

  /** Whether the peer's certificate became untrusted during the handshake. */
  #wasInvalidated(socket: TLSSocket): boolean {
    const peerCertificate = this.#revalidators.size > 0 ? socket.getPeerX509Certificate() : undefined;
    return (
      peerCertificate !== undefined &&
      [...this.#revalidators].some((revalidate) => revalidate(peerCertificate) !== null)
    );
  }

  /** Takes over the socket. `first` holds any bytes that were already read from it. */
  accept(socket: Socket, first: Buffer | null = null): void {
    if (first !== null) socket.unshift(first);
    this.#server.emit("connection", socket);
  }
}
