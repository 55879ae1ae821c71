/**
 * A process's TLS certificate, key, trusted CAs and CRLs. Replacing them does not close open connections.
 *
 * A certificate and its key are loaded together, and only if they match.
 */
import type { X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { pairOf } from "../certificate-pair.ts";
import { type Identity, identityIn } from "./identity.ts";
import { listsIn, readLists } from "./revocations.ts";

/** Certificates are renewed ten days before they expire. With less than this left, renewal is failing. */
export const renewalOverdueMs = 8 * 24 * 3_600_000;

/** PEM texts. */
export interface TrustTexts {
  /** The process's private key and certificate chain. */
  readonly leaf: string;
  /** All trusted CAs. There are two during a rotation. */
  readonly authorities: string;
  /** One CRL per CA (`revocations.ts`), or "" if nothing is revoked. */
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

  /** Throws if a text is unusable, or the certificate has no Holdfast identity. */
  constructor(texts: TrustTexts) {
    // Without a CA, the process would refuse every peer.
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
      // Node reads only the first CRL of each string.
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
