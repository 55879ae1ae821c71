/** The certificate authorities that programs of this host trust: Node's own, the system's, and those of `NODE_EXTRA_CA_CERTS`. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { createSecureContext, rootCertificates, type SecureContext } from "node:tls";
import { describeNetworkError } from "./failure.ts";

/** The CA bundles of Debian, Red Hat and SUSE. */
const systemBundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
];

let cached: { readonly stamp: string; readonly context: SecureContext } | null = null;

/** The trust store for external services. It is cached until a file changes, because loading takes 20 ms. */
export function systemTrustStore(): SecureContext {
  const { NODE_EXTRA_CA_CERTS: added, SSL_CERT_FILE: system = systemBundles.find(existsSync) } = process.env;
  const files = [added, system].filter((file) => file !== undefined && file !== "" && existsSync(file));
  const stamp = files.map((file) => `${file} ${statSync(file as string).mtimeMs}`).join();
  if (cached?.stamp !== stamp) {
    const texts = files.map((file) => readFileSync(file as string, "utf8"));
    cached = { stamp, context: createSecureContext({ ca: [...rootCertificates, ...texts] }) };
  }
  return cached.context;
}

/** Returns the TLS options for `url`. A process that uses no HTTPS never loads the certificates. */
export const trustFor = (url: string) =>
  url.startsWith("https:") ? { secureContext: systemTrustStore() } : {};

/** OpenSSL's error codes. */
const unknownCaCodes =
  /^(SELF_SIGNED_CERT_IN_CHAIN|DEPTH_ZERO_SELF_SIGNED_CERT|UNABLE_TO_GET_ISSUER_CERT|UNABLE_TO_VERIFY_LEAF)/;
/** For libraries that replace the error code, such as the mail client. */
const unknownCaMessages =
  /self.signed certificate|unable to (get (local )?issuer|verify the first) certificate/;

export function isUnknownCaError({ code, message }: NodeJS.ErrnoException): boolean {
  return unknownCaCodes.test(code ?? "") || unknownCaMessages.test(message);
}

/**
 * Explains a failure to reach an external service. Replaces Node's advice for an unknown CA, whose option has
 * no effect here.
 */
export function whyNotReached(error: Error): string {
  return isUnknownCaError(error)
    ? "its certificate lacks its chain, or this host does not trust its CA (add it with update-ca-certificates, or in NODE_EXTRA_CA_CERTS)"
    : error.message;
}

/** Like `describeNetworkError`, for a service that is verified with this host's CAs. */
export function describeServiceError(error: unknown, timeoutMs: number): string {
  return error instanceof Error && isUnknownCaError(error)
    ? whyNotReached(error)
    : describeNetworkError(error, timeoutMs);
}
