/**
 * The `trust` subdirectory of the secrets directory: the trusted CAs, and the certificates of this host's processes.
 *
 * | file | |
 * |---|---|
 * | `authority.pem` | certificates of the trusted CAs; the first one issues |
 * | `authority.key` | the private key of the first; missing with an external CA, and on witnesses and edges |
 * | `revoked.pem` | one CRL per CA; missing if nothing is revoked |
 * | `agent-eu-west.pem`, `edge-edge-west.pem` ... | key and certificate of one process |
 *
 * - With the CA's key, a process issues its own certificate, and renews it long before it expires.
 * - Without that key nothing is written here: the host requests its certificates, or an operator provides them.
 */
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { dirname, join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { isRenewalDue } from "../../core/model/primitives/clocks.ts";
import type { WallMs } from "../../core/model/time.ts";
import { readBytesIfAny, readFileIfAny, replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { Credentials, certificatesIn, type TrustTexts } from "../../host/trust/credentials.ts";
import { type Identity, uriOf } from "../../host/trust/identity.ts";
import { isRevoked, revocationsIn } from "../../host/trust/revocations.ts";
import { hasPasswordsKey, renewalKeyFile } from "../../host/witness-secrets.ts";
import { type CertificateAuthority, createCa, issueLeaf, type LeafRequest } from "./certificate-authority.ts";

export const trustFiles = {
  authorities: "authority.pem",
  key: "authority.key",
  revoked: "revoked.pem",
} as const;

/** While this file exists, TLS is required, even by an agent that has just started. */
export const requiredFile = "required";

export function isTlsRequired(directory: string): boolean {
  return readTextIfAny(join(directory, requiredFile)) !== null;
}

export function trustDirectoryOf(secretsDir: string): string {
  return join(secretsDir, "trust");
}

/** The file of a process in the directory. */
export function leafFileOf({ role, name }: Pick<Identity, "role" | "name">): string {
  return `${role}-${encodeURIComponent(name)}.pem`;
}

/** Reads the trusted CAs and their CRLs. `authorities` is null without a trust directory. */
export function readTrust(directory: string): {
  readonly authorities: string | null;
  readonly revoked: string;
} {
  const revoked = readBytesIfAny(join(directory, trustFiles.revoked));
  return {
    authorities: readTextIfAny(join(directory, trustFiles.authorities)),
    revoked: revoked === null ? "" : revocationsIn(revoked),
  };
}

/** Whether database hosts issue this host's certificates. A CA key that is left on such a host may be outdated. */
export function requestsCertificates(directory: string): boolean {
  if (!existsSync(join(dirname(directory), renewalKeyFile))) return false;
  if (hasPasswordsKey(dirname(directory)) && existsSync(join(directory, trustFiles.key))) return false;
  const [first] = certificatesIn(readTextIfAny(join(directory, trustFiles.authorities)) ?? "");
  return first !== undefined && new X509Certificate(first).subject.includes("CN=Holdfast authority");
}

/** Whether the certificate is missing, damaged or due. */
export function needsRenewal(directory: string, request: LeafRequest, at: WallMs = Date.now()): boolean {
  const { authorities, revoked } = readTrust(directory);
  if (authorities === null) return false;
  const found = readCredentials(
    join(directory, leafFileOf(request.identity)),
    { authorities, revoked },
    true,
  );
  return found === null || isDue(found, request, { certificate: authorities }, at);
}

/** Returns the CA with which this host issues certificates, if it has one. */
export function readCa(directory: string): CertificateAuthority | null {
  if (requestsCertificates(directory)) return null;
  const authorities = readTextIfAny(join(directory, trustFiles.authorities));
  const key = readTextIfAny(join(directory, trustFiles.key));
  const [certificate] = certificatesIn(authorities ?? "");
  return key === null || certificate === undefined ? null : { certificate, key };
}

/** Creates Holdfast's own CA, unless the directory has one. */
export async function makeTrust(
  directory: string,
  topology: string,
  at: WallMs = Date.now(),
): Promise<CertificateAuthority> {
  const found = readCa(directory);
  if (found !== null) return found;
  if (readTextIfAny(join(directory, trustFiles.authorities)) !== null)
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${join(directory, trustFiles.authorities)} is a CA whose private key is not on this host: its certificates are issued elsewhere`,
    );
  const authority = await createCa(topology, at);
  // Write the key first, because a CA without one looks external.
  replaceFile(join(directory, trustFiles.key), authority.key);
  replaceFile(join(directory, trustFiles.authorities), authority.certificate, 0o644);
  return authority;
}

/**
 * Loads a process's credentials, and renews its certificate if that is due. Returns null if the host has no
 * trust directory, and therefore uses no TLS.
 */
export async function openCredentials(
  directory: string,
  request: LeafRequest,
  at: WallMs = Date.now(),
): Promise<Credentials | null> {
  const { authorities, revoked } = readTrust(directory);
  if (authorities === null) return null;
  const path = join(directory, leafFileOf(request.identity));
  const authority = readCa(directory);
  const found = readCredentials(path, { authorities, revoked }, authority !== null);
  if (authority === null) {
    if (found !== null) return found;
    // Database hosts issue the certificate of a new WAL copy only once the rollout has reached them.
    if (request.identity.role === "member" && requestsCertificates(directory)) return null;
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${path} is missing, and so is the CA's key: ask the issuer of your certificates for one with the URI ${uriOf(request.identity)}`,
    );
  }
  if (found !== null && !isDue(found, request, authority, at)) return found;
  const { certificate, key } = await issueLeaf(authority, request, at);
  const leaf = `${key}${certificate}`;
  const issued = credentialsIn(path, { leaf, authorities, revoked });
  try {
    replaceFile(path, leaf);
  } catch {
    // A full disk must not block a start or lock out an operator. The next process issues its own
    // certificate.
  }
  return issued;
}

/** Returns null if the file is missing. With `canReissue`, also if it is corrupt or unreadable. */
function readCredentials(
  path: string,
  trusted: Omit<TrustTexts, "leaf">,
  canReissue: boolean,
): Credentials | null {
  try {
    const leaf = readFileIfAny(path);
    return leaf === null ? null : credentialsIn(path, { leaf, ...trusted });
  } catch (error) {
    if (canReissue) return null;
    throw error;
  }
}

/**
 * Whether the certificate is due by its dates, was revoked, or no longer matches the
 * request or CA.
 */
function isDue(
  { certificate, identity, beganAt, endsAt, texts }: Credentials,
  request: LeafRequest,
  authority: Pick<CertificateAuthority, "certificate">,
  at: WallMs,
): boolean {
  if (isRenewalDue(beganAt, endsAt, at)) return true;
  const names = certificate.subjectAltName ?? "";
  const lacksHost = request.hosts.some((host) =>
    isIP(host) ? !certificate.checkIP(host) : !names.includes(`DNS:${host}`),
  );
  return (
    lacksHost ||
    isRevoked(texts.revoked, certificate) ||
    uriOf(identity) !== uriOf(request.identity) ||
    !certificate.checkIssued(new X509Certificate(authority.certificate))
  );
}

function credentialsIn(path: string, texts: TrustTexts): Credentials {
  try {
    return new Credentials(texts);
  } catch (error) {
    throw new HoldfastError("HOLDFAST_SECRET_INVALID", `${path}: ${(error as Error).message}`, error);
  }
}
