/**
 * TLS as PostgreSQL's clients speak it: asked for in plain text first, or at once (`sslnegotiation=direct`, PostgreSQL 17).
 *
 * Authentication passes through as it is. PostgreSQL hears of no TLS and offers SCRAM-SHA-256 without channel binding; a client that
 * could bind says so (`y`) and is served.
 *
 * Source: PostgreSQL 18, "SSL Session Encryption": ALPN `postgresql`, without which a direct connection is refused.
 */
import type { Socket } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";
import { type CertificateOptions, Certificates } from "../../clients/certificates.ts";
import type { Metrics } from "../../telemetry/metrics.ts";

const protocol = "postgresql";
/** As PostgreSQL's. libpq may read only this much of a record, and an asynchronous client then waits for ever for the rest. */
const recordMaxBytes = 8192;

export const takesTls = Buffer.from("S");
/** To a request for encryption: none. */
export const inPlainText = Buffer.from("N");
/** To a handshake where there is no TLS: the alert handshake_failure, which is fatal (RFC 8446, 6.2). */
export const noTls = Buffer.from([21, 3, 1, 0, 2, 2, 40]);

export class SqlTls {
  /** Whether an edge refuses clients without it. Gates do not: edges come to them in plain text. */
  readonly isRequired: boolean;
  readonly #certificates: Certificates;
  readonly #metrics: Metrics;

  constructor(options: CertificateOptions & { readonly required: boolean }, metrics: Metrics) {
    this.isRequired = options.required;
    this.#certificates = new Certificates(options, metrics);
    this.#metrics = metrics;
    metrics.counter("holdfast_edge_sql_tls_failed_total");
  }

  /** `first`: of the handshake, where the client began with it. The socket must not be read from any more, and closes with this one. */
  begin(socket: Socket, first: Buffer | null = null): TLSSocket {
    socket.pause().removeAllListeners("data");
    if (first !== null) socket.unshift(first);
    const certificates = this.#certificates;
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: certificates.contextFor("") ?? createSecureContext(),
      SNICallback: (name, take) => take(null, certificates.contextFor(name)),
      ALPNProtocols: [protocol],
    });
    secure.setMaxSendFragment(recordMaxBytes);
    let isSecure = false;
    secure
      .on("secure", () => {
        isSecure = first === null || secure.alpnProtocol === protocol;
        if (!isSecure) secure.destroy();
      })
      .on("close", () => {
        if (!isSecure) this.#metrics.count("holdfast_edge_sql_tls_failed_total");
      });
    return secure;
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
