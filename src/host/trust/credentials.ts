/**
 * What a process shows of itself over TLS, and whom it believes. It may be replaced while connections are open: they stay.
 *
 * - A certificate and its key are taken together, and only if they match.
 */
import type { X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { pairOf } from "../certificate-pair.ts";
import { type Identity, identityIn } from "./identity.ts";
import { listsIn, readLists } from "./revocations.ts";

/** Certificates are renewed ten days before their end: with less time left, something keeps them from it. */
export const lateMs = 8 * 24 * 3_600_000;

/** PEM texts. */
export interface TrustTexts {
  /** The private key, the certificate of the process, and each that signed the one before it. */
  readonly leaf: string;
  /** Every authority that is believed; two while one takes the place of the other. */
  readonly authorities: string;
  /** Lists of certificates that were revoked (`revocations.ts`), one an authority; empty: none was. */
  readonly revoked: string;
}

export class Credentials {
  readonly identity: Identity;
  readonly certificate: X509Certificate;
  /** For servers. */
  readonly options: SecureContextOptions;
  /** For clients. */
  readonly context: SecureContext;
  readonly texts: TrustTexts;

  /** Throws if a text is unusable, or the certificate names no process of ours. */
  constructor(texts: TrustTexts) {
    // Without any authority a process would refuse everybody.
    if (certificatesIn(texts.authorities).length === 0)
      throw new Error("the CA file (authority.pem) contains no certificate");
    const bytes = Buffer.from(texts.leaf);
    const { certificate, cert, key } = pairOf(bytes, bytes);
    const identity = identityIn(certificate);
    if (identity === null)
      throw new Error(
        `the certificate names no process of Holdfast, but ${certificate.subjectAltName ?? certificate.subject}: it needs a URI such as spiffe://TOPOLOGY/region/REGION/agent/REGION`,
      );
    this.texts = texts;
    this.identity = identity;
    this.certificate = certificate;
    this.options = {
      cert,
      key,
      ca: texts.authorities,
      // Of several in one text Node reads the first one.
      ...(texts.revoked !== "" && { crl: [...listsIn(texts.revoked)] }),
      minVersion: "TLSv1.3",
    };
    this.context = createSecureContext(this.options);
    readLists(texts.revoked);
  }

  /** In milliseconds since 1970. */
  get endsAt(): number {
    return Date.parse(this.certificate.validTo);
  }

  get beganAt(): number {
    return Date.parse(this.certificate.validFrom);
  }
}

/** Each certificate of a PEM text. */
export function certificatesIn(pem: string): readonly string[] {
  const found = pem.match(/-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g) ?? [];
  return found.map((one) => `${one}\n`);
}
