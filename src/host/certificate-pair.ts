/**
 * Parses an operator's certificate and key files in any order and encoding, and explains how to fix their
 * errors.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";

export interface CertificatePair {
  /** The leaf certificate, which matches the key. */
  readonly certificate: X509Certificate;
  /** The chain in PEM, leaf first. */
  readonly cert: string;
  /** PEM. */
  readonly key: string;
  /** Returns the locally detectable reasons why clients would reject the certificate. */
  warningsAt(nowMs: number): readonly CertificateWarning[];
}

export interface CertificateWarning {
  readonly message: string;
  readonly hint: string;
}

/** Throws with the cause and fix if the pair is unusable. Messages never quote the files. */
export function pairOf(certFile: Uint8Array, keyFile: Uint8Array): CertificatePair {
  const all = certificatesIn(certFile);
  const { key, pem } = keyIn(keyFile);
  const certificate = all.find((each) => each.checkPrivateKey(key));
  if (certificate === undefined) {
    const names = all.map(nameOf).join(", ");
    throw new Error(`the private key does not match the certificate ${names}: install a matching pair`);
  }
  const cert = chainFrom(certificate, all)
    .map((each) => each.toString())
    .join("");
  return { certificate, cert, key: pem, warningsAt: (nowMs) => warningsOf(certificate, all, nowMs) };
}

/** For callers that may not read the key. Throws if the file has no certificate. */
export function warningsWithoutKey(certFile: Uint8Array, nowMs: number): readonly CertificateWarning[] {
  const all = certificatesIn(certFile);
  return warningsOf(all.find(({ ca }) => !ca) ?? (all[0] as X509Certificate), all, nowMs);
}

function warningsOf(
  certificate: X509Certificate,
  all: readonly X509Certificate[],
  nowMs: number,
): readonly CertificateWarning[] {
  return [
    ...validityWarnings(certificate, nowMs),
    ...trustWarnings(certificate, all),
    ...intermediateWarnings(chainFrom(certificate, all).slice(1), nowMs),
  ];
}

/** A renewed certificate is often appended to the old intermediate ones, which then expire first. */
function intermediateWarnings(
  signers: readonly X509Certificate[],
  nowMs: number,
): readonly CertificateWarning[] {
  return signers
    .filter(({ validTo }) => Date.parse(validTo) < nowMs)
    .map((signer) => ({
      message: `the certificate of "${commonNameOf(signer.subject)}" in the same file has expired, on ${signer.validTo}`,
      hint: "replace it with the CA's current intermediate certificate: some clients refuse the connection",
    }));
}

function commonNameOf(subject: string): string {
  return /^CN=(.*)$/m.exec(subject)?.[1] ?? subject.replaceAll("\n", ", ");
}

function certificatesIn(file: Uint8Array): readonly X509Certificate[] {
  const blocks = blocksIn(file, /^(X509 |TRUSTED )?CERTIFICATE$/);
  if (blocks.length > 0) return blocks.map((pem) => new X509Certificate(pem.replace(/X509 |TRUSTED /g, "")));
  if (blocksIn(file, /PRIVATE KEY$/).length > 0)
    throw new Error("the certificate file contains a private key: the two may have been swapped");
  if (blocksIn(file, /CERTIFICATE REQUEST$/).length > 0)
    throw new Error("this is a certificate signing request: use the certificate that the CA issued for it");
  try {
    // DER, as Windows exports it.
    return [new X509Certificate(file)];
  } catch {
    throw new Error(
      'the certificate file contains no certificate in PEM ("-----BEGIN CERTIFICATE-----"); from a .pfx extract it with: openssl pkcs12 -nokeys -in FILE.pfx',
    );
  }
}

function keyIn(file: Uint8Array): { readonly key: KeyObject; readonly pem: string } {
  const [pem] = blocksIn(file, /PRIVATE KEY$/);
  if (pem === undefined) {
    const instead =
      blocksIn(file, /CERTIFICATE$/).length > 0
        ? "a certificate: the two may have been swapped"
        : "no key in PEM";
    throw new Error(`the private key file contains ${instead}`);
  }
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(pem))
    throw new Error(
      "the key has a passphrase, which a service cannot enter; remove it with: openssl pkey -in KEY -out NEW-KEY",
    );
  return { key: createPrivateKey(pem), pem };
}

/** PEM is ASCII, so byte-order marks and the zero bytes of UTF-16 can be ignored. */
function blocksIn(file: Uint8Array, label: RegExp): readonly string[] {
  const text = Buffer.from(file).toString("latin1").replaceAll("\0", "");
  return [...text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----[\s\S]+?-----END \1-----/g)]
    .filter(([, found = ""]) => label.test(found))
    .map(([block]) => `${block.replace(/^[ \t]+/gm, "")}\n`);
}

/**
 * Orders the chain as TLS requires, with each certificate before its issuer. Unrelated certificates come
 * last.
 */
function chainFrom(first: X509Certificate, all: readonly X509Certificate[]): readonly X509Certificate[] {
  const chain = [first];
  const rest = new Map(all.map((each) => [each.fingerprint256, each]));
  for (let last: X509Certificate | undefined = first; last !== undefined;) {
    rest.delete(last.fingerprint256);
    const issued: X509Certificate = last;
    last = [...rest.values()].find((each) => issued.checkIssued(each));
    if (last !== undefined) chain.push(last);
  }
  return [...chain, ...rest.values()];
}

function validityWarnings(
  { validFrom, validTo }: X509Certificate,
  nowMs: number,
): readonly CertificateWarning[] {
  if (Date.parse(validTo) < nowMs)
    return [{ message: `the certificate has expired, on ${validTo}`, hint: "renew it: clients refuse it" }];
  if (nowMs < Date.parse(validFrom))
    return [
      {
        message: `the certificate is valid from ${validFrom} on`,
        hint: "wait until then, or check this host's clock",
      },
    ];
  return [];
}

function trustWarnings(
  certificate: X509Certificate,
  all: readonly X509Certificate[],
): readonly CertificateWarning[] {
  const found: CertificateWarning[] = [];
  if (certificate.subjectAltName === undefined)
    found.push({
      message: "the certificate names no host in subjectAltName",
      hint: "have a new one issued with the names of the service: browsers check only subjectAltName",
    });
  const isKnown = rootCertificates.some((root) => certificate.checkIssued(new X509Certificate(root)));
  // The root CA need not be sent, because a client that trusts it already has it.
  if (isKnown || all.some((each) => certificate.checkIssued(each))) return found;
  const message = `the certificate of "${commonNameOf(certificate.issuer)}", which signed it, is not in the file`;
  const hint =
    "append the CA's intermediate certificates (fullchain.pem): clients that do not know them refuse the connection";
  return [...found, { message, hint }];
}

function nameOf({ subjectAltName, subject }: X509Certificate): string {
  return (subjectAltName ?? subject).replaceAll("\n", ", ");
}
