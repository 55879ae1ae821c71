/** Rechecks the certificates of open connections after the trusted CAs or CRLs have changed. */
import { X509Certificate } from "node:crypto";
import { certificatesIn, type TrustTexts } from "./credentials.ts";
import { isRevoked } from "./revocations.ts";

export type TrustedCertificate = Pick<TrustTexts, "authorities" | "revoked">;
/** Returns `retired` if the issuing CA is no longer trusted, and null if the certificate is still valid. */
export type Revalidator = (shown: X509Certificate) => "revoked" | "retired" | null;

/** No real chain is longer. */
const chainMax = 10;

/** Returns null if the change cannot invalidate any certificate. */
export function revalidatorFor(
  before: TrustedCertificate,
  { authorities, revoked }: TrustedCertificate,
): Revalidator | null {
  const left = certificatesIn(authorities);
  // Adding a CA invalidates nothing.
  const isOneGone = certificatesIn(before.authorities).some((one) => !left.includes(one));
  if (before.revoked === revoked && !isOneGone) return null;
  const keys = isOneGone ? left.map((one) => new X509Certificate(one).publicKey) : null;
  return (shown) => {
    if (isRevoked(revoked, shown)) return "revoked";
    if (keys === null || chainOf(shown).some((one) => keys.some((key) => one.verify(key)))) return null;
    return "retired";
  };
}

/** Returns the chain that the peer presented, leaf first. */
function chainOf(shown: X509Certificate): readonly X509Certificate[] {
  const chain = [shown];
  for (let next = shown.issuerCertificate; next && chain.length < chainMax; next = next.issuerCertificate)
    chain.push(next);
  return chain;
}
