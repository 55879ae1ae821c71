/**
 * A TLS client's state for each server: its verified identity, its session ticket and the open connections.
 *
 * A connection is closed as soon as the server's certificate is revoked, and shortly after its CA is retired.
 */
import type { X509Certificate } from "node:crypto";
import { type ConnectionOptions, connect, type SecureContext, type TLSSocket } from "node:tls";
import { isLocalAndOnlyMisdated } from "./misdated.ts";
import { type ExpectedPeer, identityMismatch, type Peer, peerNamedIn, peerOf } from "./peer.ts";
import { type Revalidator, revalidatorFor, type TrustedCertificate } from "./revalidation.ts";

/** A client's certificate and trusted CAs. */
export interface ClientCredentials {
  readonly context: SecureContext;
  /** Omitted for short-lived connections, which need no revalidation. */
  readonly texts?: TrustedCertificate;
}

/** A `LiveTrust`, or fixed credentials. */
export interface ClientTrust {
  /** Null if the host has no certificates, and uses plain text. */
  readonly credentials: ClientCredentials | null;
  readonly isRequired: boolean;
  onChange(listener: () => void): void;
}

/** The peer responded, but its certificate was refused. */
export class CertificateError extends Error {
  override readonly name = "CertificateError";
  readonly code = "HOLDFAST_CERTIFICATE_REFUSED";
  /** Whether expiry is the certificate's only problem. */
  readonly isExpired: boolean;

  constructor(because: string, isExpired: boolean) {
    super(because);
    this.isExpired = isExpired;
  }
}

const reasons = {
  revoked: "its certificate was revoked",
  retired: "its certificate is signed by a CA that was retired",
} as const;

interface VerifiedPeer {
  readonly peer: Peer;
  readonly certificate: X509Certificate | undefined;
}

export class KnownServers {
  readonly #trust: ClientTrust;
  /**
   * Verified peers by address. A resumed session presents no certificate, so the identity is stored with the
   * ticket.
   */
  readonly #sessions = new Map<string, VerifiedPeer & { readonly ticket: Buffer }>();
  readonly #open = new Map<TLSSocket, X509Certificate>();

  /** `retiredForMs` is the grace period for connections whose CA was retired. */
  constructor(trust: ClientTrust, retiredForMs = 0) {
    this.#trust = trust;
    let trusted = trust.credentials?.texts;
    trust.onChange(() => {
      this.#sessions.clear();
      const revalidate = this.#revalidatorSince(trusted);
      trusted = trust.credentials?.texts;
      if (revalidate === null) return;
      for (const [socket, certificate] of this.#open) {
        const verdict = revalidate(certificate);
        if (verdict === null) continue;
        const end = () => void socket.destroy(new CertificateError(reasons[verdict], false));
        if (verdict === "revoked" || retiredForMs === 0) end();
        else setTimeout(end, retiredForMs).unref();
      }
    });
  }

  #revalidatorSince(before: TrustedCertificate | undefined): Revalidator | null {
    const now = this.#trust.credentials?.texts;
    return before && now ? revalidatorFor(before, now) : null;
  }

  /**
   * Starts a handshake with an address or over an existing socket. Calls `onVerified` once, with an error
   * unless the peer is `expected`.
   */
  greet(
    to: ConnectionOptions,
    addressKey: string,
    { context, texts }: ClientCredentials,
    expected: ExpectedPeer,
    onVerified: (error: CertificateError | null) => void,
  ): TLSSocket {
    const session = this.#sessions.get(addressKey);
    let verified: VerifiedPeer | null = null;
    const socket = connect({
      ...to,
      secureContext: context,
      // The peer is verified below, by region and role instead of host name.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
      ...(session && { session: session.ticket }),
    });
    return socket
      .on("session", (ticket: Buffer) => {
        if (verified?.peer.kind === "known" && this.#open.has(socket))
          this.#sessions.set(addressKey, { ...verified, ticket });
      })
      .once("secureConnect", () => {
        // Node returns a server's certificate only once.
        const presented = socket.getPeerX509Certificate();
        verified =
          session && socket.isSessionReused()
            ? session
            : { peer: peerOf(socket, presented), certificate: presented };
        const { certificate } = verified;
        const isRenewable =
          expected.isForRenewal && certificate && texts && isLocalAndOnlyMisdated(socket, certificate, texts);
        const peer = isRenewable ? peerNamedIn(certificate) : verified.peer;
        let because = peer.kind === "refused" ? peer.because : identityMismatch(peer.identity, expected);
        // The trusted CAs or CRLs may have changed during the handshake.
        const verdict = certificate && this.#revalidatorSince(texts)?.(certificate);
        if (because === "" && verdict) because = reasons[verdict];
        if (because !== "") {
          this.#sessions.delete(addressKey);
          return onVerified(new CertificateError(because, peer.kind === "refused" && peer.isExpired));
        }
        if (certificate) this.#open.set(socket, certificate);
        socket.once("close", () => this.#open.delete(socket));
        onVerified(null);
      });
  }
}
