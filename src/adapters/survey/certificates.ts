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
  places: readonly { readonly name: string; readonly address: Address }[],
): Promise<readonly ProcessCertificate[]> {
  return Promise.all(places.map(check));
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
    let isThere = false;
    const end = (found: Omit<ProcessCertificate, "name">) => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ name, ...found });
    };
    const silent = (because: string) => end({ state: isThere ? "plain" : "silent", because, shows: null });
    const timer = setTimeout(() => silent(`no answer within ${withinMs} ms`), withinMs);
    socket
      .on("connect", () => {
        isThere = true;
      })
      .on("error", (error) => silent(describeNetworkError(error, null)))
      .on("secureConnect", () => {
        const shown = socket.getPeerX509Certificate();
        if (shown === undefined) return silent("the server presented no certificate");
        const identity = identityIn(shown);
        end({
          state: "tls",
          because: "",
          shows: {
            identity: identity === null ? (shown.subjectAltName ?? shown.subject) : uriOf(identity),
            endsAt: Date.parse(shown.validTo),
            serial: shown.serialNumber,
          },
        });
      });
  });
}
