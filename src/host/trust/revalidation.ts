/** Rechecks the certificates of open connections after the trusted CAs or CRLs have changed. */
import { X509Certificate } from "node:crypto";
import { certificatesIn, type TrustTexts } from "./credentials.ts";
import { isRevoked } from "./revocations.ts";

export type TrustedCertificate = Pick<TrustTexts, "authorities" | "revoked">;
/** Returns `retired` if the issuing CA is no longer trusted, and null if the certificate is still valid. */
export type Revalidator = (certificate: X509Certificate) => "revoked" | "retired" | null;

/** No real chain is longer. */
const chainMax = 10;

/** Returns null if the change cannot invalidate any certificate. */
export function revalidatorFor(
  before: TrustedCertificate,
  { authorities, revoked }: TrustedCertificate,
): Revalidator | null {
  const remaining = certificatesIn(authorities);
  // Adding a CA invalidates nothing.
  const wasCaRemoved = certificatesIn(before.authorities).some((one) => !remaining.includes(one));
  if (before.revoked === revoked && !wasCaRemoved) return null;
  const keys = wasCaRemoved ? remaining.map((one) => new X509Certificate(one).publicKey) : null;
  return (certificate) => {
    if (isRevoked(revoked, certificate)) return "revoked";
    if (keys === null || chainOf(certificate).some((one) => keys.some((key) => one.verify(key)))) return null;
    return "retired";
  };
}

/** Returns the chain that the peer presented, leaf first. */
function chainOf(certificate: X509Certificate): readonly X509Certificate[] {
  const chain = [certificate];
  for (
    let next = certificate.issuerCertificate;
    next && chain.length < chainMax;
    next = next.issuerCertificate
  )
    chain.push(next);
  return chain;
}
