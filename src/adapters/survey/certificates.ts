/** Reads the certificates that processes present in a TLS handshake. It needs no client certificate. */

import { connect } from "node:tls";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import { identityIn, uriOf } from "../../host/trust/identity.ts";

export interface ProcessCertificate {
  readonly name: string;
  /** `plain` means that the process accepts connections without TLS. */
  readonly state: "tls" | "plain" | "silent";
  readonly because: string;
  /** The presented certificate, if any. */
  readonly shows: { readonly identity: string; readonly endsAt: WallMs; readonly serial: string } | null;
}

const withinMs: SpanMs = 3000;

/** Returns the results in the order of `endpoints`. Never rejects. */
export function checkCertificates(
  endpoints: readonly { readonly name: string; readonly address: Address }[],
): Promise<readonly ProcessCertificate[]> {
  return Promise.all(endpoints.map(check));
}

function check({
  name,
  address,
}: {
  readonly name: string;
  readonly address: Address;
}): Promise<ProcessCertificate> {
  return new Promise((resolve) => {
    // Verification is unnecessary, because no data is sent.
    const socket = connect({ ...address, rejectUnauthorized: false });
    let isConnected = false;
    const finish = (found: Omit<ProcessCertificate, "name">) => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ name, ...found });
    };
    const silent = (because: string) =>
      finish({ state: isConnected ? "plain" : "silent", because, shows: null });
    const timer = setTimeout(() => silent(`no answer within ${withinMs} ms`), withinMs);
    socket
      .on("connect", () => {
        isConnected = true;
      })
      .on("error", (error) => silent(describeNetworkError(error, null)))
      .on("secureConnect", () => {
        const certificate = socket.getPeerX509Certificate();
        if (certificate === undefined) return silent("the server presented no certificate");
        const identity = identityIn(certificate);
        finish({
          state: "tls",
          because: "",
          shows: {
            identity:
              identity === null ? (certificate.subjectAltName ?? certificate.subject) : uriOf(identity),
            endsAt: Date.parse(certificate.validTo),
            serial: certificate.serialNumber,
          },
        });
      });
  });
}
