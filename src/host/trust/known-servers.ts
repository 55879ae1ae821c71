/**
 * Servers that a client has met over TLS: who they showed to be, the tickets that they gave, and the connections that are open to them.
 *
 * - A connection ends as soon as the certificate at its other end is revoked, however long it has been open, and soon after its
 *   authority was retired.
 */
import type { X509Certificate } from "node:crypto";
import { type ConnectionOptions, connect, type SecureContext, type TLSSocket } from "node:tls";
import { type ExpectedPeer, identityMismatch, type Peer, peerOf } from "./peer.ts";
import { type Revalidator, revalidatorFor, type TrustedCertificate } from "./revalidation.ts";

/** What a client shows of itself, and whom it believes. */
export interface ClientCredentials {
  readonly context: SecureContext;
  /** Absent: for connections that are over before a list can change. */
  readonly texts?: TrustedCertificate;
}

/** `LiveTrust`, or what does not change. */
export interface ClientTrust {
  /** null: there are no certificates, and plain text is spoken. */
  readonly credentials: ClientCredentials | null;
  readonly isRequired: boolean;
  onChange(listener: () => void): void;
}

/** The other side answers, and its certificate is not one to speak to. */
export class CertificateError extends Error {
  override readonly name = "CertificateError";
  readonly code = "HOLDFAST_CERTIFICATE_REFUSED";
  /** It lives: only its certificate has ended. */
  readonly isExpired: boolean;

  constructor(because: string, isExpired: boolean) {
    super(because);
    this.isExpired = isExpired;
  }
}

const words = {
  revoked: "its certificate was revoked",
  retired: "its certificate is signed by a CA that was retired",
} as const;

interface Met {
  readonly peer: Peer;
  readonly shown: X509Certificate | undefined;
}

export class KnownServers {
  readonly #trust: ClientTrust;
  /** Who was believed where, with the ticket that it gave: with that nobody shows a certificate again. */
  readonly #sessions = new Map<string, Met & { readonly ticket: Buffer }>();
  readonly #open = new Map<TLSSocket, X509Certificate>();

  /** `retiredForMs`: how long connections stay whose certificate is of a retired authority. */
  constructor(trust: ClientTrust, retiredForMs = 0) {
    this.#trust = trust;
    let believed = trust.credentials?.texts;
    trust.onChange(() => {
      this.#sessions.clear();
      const judge = this.#judgeSince(believed);
      believed = trust.credentials?.texts;
      if (judge === null) return;
      for (const [socket, shown] of this.#open) {
        const verdict = judge(shown);
        if (verdict === null) continue;
        const end = () => void socket.destroy(new CertificateError(words[verdict], false));
        if (verdict === "revoked" || retiredForMs === 0) end();
        else setTimeout(end, retiredForMs).unref();
      }
    });
  }

  #judgeSince(before: TrustedCertificate | undefined): Revalidator | null {
    const now = this.#trust.credentials?.texts;
    return before && now ? revalidatorFor(before, now) : null;
  }

  /** `to`: where it is, or a connection there. `onMet`: once the other side has shown that it is `expected`, or why it is not. */
  greet(
    to: ConnectionOptions,
    where: string,
    { context, texts }: ClientCredentials,
    expected: ExpectedPeer,
    onMet: (error: CertificateError | null) => void,
  ): TLSSocket {
    const session = this.#sessions.get(where);
    let met: Met | null = null;
    const socket = connect({
      ...to,
      secureContext: context,
      // Judged here, by region and role instead of a name.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
      ...(session && { session: session.ticket }),
    });
    return socket
      .on("session", (ticket: Buffer) => {
        if (met !== null && this.#open.has(socket)) this.#sessions.set(where, { ...met, ticket });
      })
      .once("secureConnect", () => {
        // Node tells it one time only.
        const own = socket.getPeerX509Certificate();
        met = session && socket.isSessionReused() ? session : { peer: peerOf(socket, own), shown: own };
        const { peer, shown } = met;
        let because = peer.kind === "refused" ? peer.because : identityMismatch(peer.identity, expected);
        // Whom we believe has changed while they shook hands.
        const verdict = shown && this.#judgeSince(texts)?.(shown);
        if (because === "" && verdict) because = words[verdict];
        if (because !== "") {
          this.#sessions.delete(where);
          return onMet(new CertificateError(because, peer.kind === "refused" && peer.isExpired));
        }
        if (shown) this.#open.set(socket, shown);
        socket.once("close", () => this.#open.delete(socket));
        onMet(null);
      });
  }
}
