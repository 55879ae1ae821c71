/** Whether a certificate that was believed still is, once authorities or revocations are others. Open connections are judged so. */
import { X509Certificate } from "node:crypto";
import { certificatesIn, type TrustTexts } from "./credentials.ts";
import { isRevoked } from "./revocations.ts";

export type TrustedCertificate = Pick<TrustTexts, "authorities" | "revoked">;
/** `retired`: the authority that signed it counts no more. null: it is believed. */
export type Revalidator = (shown: X509Certificate) => "revoked" | "retired" | null;

/** Longer chains are nobody's. */
const chainMax = 10;

/** null: everybody who was believed still is. */
export function revalidatorFor(
  before: TrustedCertificate,
  { authorities, revoked }: TrustedCertificate,
): Revalidator | null {
  const left = certificatesIn(authorities);
  // A new authority beside others shuts nobody out.
  const isOneGone = certificatesIn(before.authorities).some((one) => !left.includes(one));
  if (before.revoked === revoked && !isOneGone) return null;
  const keys = isOneGone ? left.map((one) => new X509Certificate(one).publicKey) : null;
  return (shown) => {
    if (isRevoked(revoked, shown)) return "revoked";
    if (keys === null || chainOf(shown).some((one) => keys.some((key) => one.verify(key)))) return null;
    return "retired";
  };
}

/** As it was shown: the certificate, and each that signed the one before it. */
function chainOf(shown: X509Certificate): readonly X509Certificate[] {
  const chain = [shown];
  for (let next = shown.issuerCertificate; next && chain.length < chainMax; next = next.issuerCertificate)
    chain.push(next);
  return chain;
}
