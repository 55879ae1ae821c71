/**
 * A host that starts with a wrong clock issues certificates that are not valid once the clock is corrected. Its agent must still
 * reach its edge to replace them. Over a network the dates always count, so an old key that has leaked stays useless.
 */
import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { certificatesIn } from "./credentials.ts";
import type { TrustedCertificate } from "./revalidation.ts";
import { isRevoked } from "./revocations.ts";

/** OpenSSL reports only the last of several errors, so the signature and the revocations are checked again. */
export function isLocalAndOnlyMisdated(
  socket: Pick<TLSSocket, "localAddress" | "remoteAddress" | "authorizationError">,
  certificate: X509Certificate,
  { authorities, revoked }: TrustedCertificate,
): boolean {
  const { localAddress, remoteAddress = "" } = socket;
  return (
    (remoteAddress === localAddress || remoteAddress.startsWith("127.")) &&
    /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/.test(String(socket.authorizationError)) &&
    certificatesIn(authorities).some((pem) => certificate.verify(new X509Certificate(pem).publicKey)) &&
    !isRevoked(revoked, certificate)
  );
}
