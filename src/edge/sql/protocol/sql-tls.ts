/**
 * Terminates TLS for PostgreSQL clients, after an SSLRequest or directly (`sslnegotiation=direct`, PostgreSQL 17).
 *
 * Authentication is forwarded unchanged. PostgreSQL sees a plain connection, and offers SCRAM-SHA-256 without channel binding.
 *
 * Source: PostgreSQL 18, "SSL Session Encryption". A direct connection requires the ALPN protocol `postgresql`.
 */
import type { Socket } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";
import { type CertificateOptions, Certificates } from "../../clients/certificates.ts";
import type { Metrics } from "../../telemetry/metrics.ts";
import { shareReadBuffer } from "./tls-reads.ts";

const protocol = "postgresql";
/**
 * PostgreSQL uses the same TLS record size. libpq may read only this much of a record, and an asynchronous client then
 * waits for ever for the rest.
 */
const recordMaxBytes = 8192;

export const tlsAccepted = Buffer.from("S");
/** Declines an SSLRequest or GSSENCRequest. */
export const encryptionDeclined = Buffer.from("N");
/** Declines a direct handshake with the fatal alert handshake_failure (RFC 8446, 6.2). */
export const handshakeFailureAlert = Buffer.from([21, 3, 1, 0, 2, 2, 40]);

export class SqlTls {
  /** Whether an edge refuses plain-text clients. Gates never do, because edges connect to them in plain text. */
  readonly isRequired: boolean;
  readonly #certificates: Certificates;
  readonly #metrics: Metrics;

  constructor(options: CertificateOptions & { readonly required: boolean }, metrics: Metrics) {
    this.isRequired = options.required;
    this.#certificates = new Certificates(options, metrics);
    this.#metrics = metrics;
    metrics.counter("holdfast_edge_sql_tls_failed_total");
  }

  /** `handshakeBytes`: the bytes of a direct handshake that were already read. The caller must not read from `socket` any more. */
  begin(socket: Socket, handshakeBytes: Buffer | null = null): TLSSocket {
    socket.pause().removeAllListeners("data");
    if (handshakeBytes !== null) socket.unshift(handshakeBytes);
    const certificates = this.#certificates;
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: certificates.contextFor("") ?? createSecureContext(),
      SNICallback: (name, callback) => callback(null, certificates.contextFor(name)),
      ALPNProtocols: [protocol],
    });
    secure.setMaxSendFragment(recordMaxBytes);
    let isSecure = false;
    secure
      .on("secure", () => {
        isSecure = handshakeBytes === null || secure.alpnProtocol === protocol;
        if (!isSecure) secure.destroy();
      })
      .on("close", () => {
        if (!isSecure) this.#metrics.count("holdfast_edge_sql_tls_failed_total");
      });
    return shareReadBuffer(secure);
  }

  get state(): readonly unknown[] {
    return this.#certificates.state;
  }

  reload(): Promise<void> {
    return this.#certificates.reload();
  }

  close(): void {
    this.#certificates.close();
  }
}
