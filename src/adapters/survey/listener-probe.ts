/** Checks that a listener accepts clients, without logging in: TCP, TLS with its certificate, PostgreSQL. */

import { connect } from "node:net";
import { checkServerIdentity, connect as connectByTls, type PeerCertificate, TLSSocket } from "node:tls";
import type { Address } from "../../core/model/topology.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import type { Sample } from "../../ports/prober.ts";

export interface ProbeResult extends Sample {
  /** The system's error code, such as `ECONNREFUSED`. */
  readonly code?: string;
}

export type ProbeKind = "tcp" | "tls" | "postgres";

/** The SSLRequest message, to which every PostgreSQL server and gate responds with one byte. */
const sslRequest = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]);

/** `name` must match the TLS certificate, whose CA is not checked. Never rejects. */
export function probeListener(
  at: Address,
  kind: ProbeKind,
  timeoutMs: number,
  name?: string,
): Promise<ProbeResult> {
  const beganAt = performance.now();
  return new Promise((resolve) => {
    const socket =
      kind === "tls"
        ? connectByTls({ ...at, servername: name ?? "", rejectUnauthorized: false })
        : connect({ ...at });
    const finish = (problem: string, code?: string): void => {
      clearTimeout(timer);
      socket.on("error", () => undefined).destroy();
      resolve({ ok: problem === "", tookMs: performance.now() - beganAt, problem, ...(code && { code }) });
    };
    const timer = setTimeout(() => finish(`no answer within ${timeoutMs} ms`), timeoutMs);
    socket.on("error", (error: NodeJS.ErrnoException) =>
      finish(describeNetworkError(error, null), error.code),
    );
    socket.on("close", () => finish("it closed the connection"));
    if (socket instanceof TLSSocket)
      socket.on("secureConnect", () => finish(certificateProblem(socket.getPeerCertificate(), name)));
    if (kind === "tcp") socket.on("connect", () => finish(""));
    if (kind !== "postgres") return;
    socket.on("connect", () => socket.write(sslRequest));
    socket.on("data", (bytes: Buffer) =>
      finish(
        bytes[0] === 0x4e || bytes[0] === 0x53 ? "" : "the listener does not use the PostgreSQL protocol",
      ),
    );
  });
}

/**
 * Returns "" if the certificate is acceptable. Ignores its start date, so that a slow clock causes no false
 * alert.
 */
function certificateProblem(certificate: PeerCertificate, name: string | undefined): string {
  const endsAt = Date.parse(certificate.valid_to);
  if (endsAt <= Date.now())
    return `its certificate expired on ${new Date(endsAt).toISOString().slice(0, 10)}`;
  return name === undefined ? "" : (checkServerIdentity(name, certificate)?.message ?? "");
}
