/** The certificate authorities that programs of this host trust: Node's own, the system's, and those of `NODE_EXTRA_CA_CERTS`. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { createSecureContext, rootCertificates, type SecureContext } from "node:tls";
import { describeNetworkError } from "./failure.ts";

/** Where Debian, Red Hat and SUSE gather what their administrators have added. */
const gathered = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
];

let known: { readonly stamp: string; readonly context: SecureContext } | null = null;

/** For connections to services of others. Read again when a file has changed: some hundred certificates take 20 ms. */
export function systemTrustStore(): SecureContext {
  const { NODE_EXTRA_CA_CERTS: added, SSL_CERT_FILE: system = gathered.find(existsSync) } = process.env;
  const files = [added, system].filter((file) => file !== undefined && file !== "" && existsSync(file));
  const stamp = files.map((file) => `${file} ${statSync(file as string).mtimeMs}`).join();
  if (known?.stamp !== stamp) {
    const texts = files.map((file) => readFileSync(file as string, "utf8"));
    known = { stamp, context: createSecureContext({ ca: [...rootCertificates, ...texts] }) };
  }
  return known.context;
}

/** Options of a request to `url`. A process that speaks no TLS reads no certificates. */
export const trustFor = (url: string) =>
  url.startsWith("https:") ? { secureContext: systemTrustStore() } : {};

/** As OpenSSL names it. */
const unknownAuthority =
  /^(SELF_SIGNED_CERT_IN_CHAIN|DEPTH_ZERO_SELF_SIGNED_CERT|UNABLE_TO_GET_ISSUER_CERT|UNABLE_TO_VERIFY_LEAF)/;
/** For libraries that replace the code, as that for mail does. */
const unknownAuthorityInWords =
  /self.signed certificate|unable to (get (local )?issuer|verify the first) certificate/;

export function isUnknownCaError({ code, message }: NodeJS.ErrnoException): boolean {
  return unknownAuthority.test(code ?? "") || unknownAuthorityInWords.test(message);
}

/** Why a service of others was not reached. For an unknown authority Node advises an option of its own, which changes nothing here. */
export function whyNotReached(error: Error): string {
  return isUnknownCaError(error)
    ? "its certificate lacks its chain, or this host does not trust its CA (add it with update-ca-certificates, or in NODE_EXTRA_CA_CERTS)"
    : error.message;
}

/** As `describeNetworkError`, for a service that the authorities of this host vouch for. */
export function describeServiceError(error: unknown, timeoutMs: number): string {
  return error instanceof Error && isUnknownCaError(error)
    ? whyNotReached(error)
    : describeNetworkError(error, timeoutMs);
}
