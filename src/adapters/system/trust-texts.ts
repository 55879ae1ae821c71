/** Computes the files of the `trust` directory for a change of the shared secrets. */
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { RevokedCertificate, SecretsContents } from "../../core/model/secrets.ts";
import type { WallMs } from "../../core/model/time.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";
import { revocationsText, revokedIn } from "../../host/trust/revocations.ts";
import { revocationList } from "./certificate-authority.ts";
import { readCa, readTrust, trustDirectoryOf, trustFiles } from "./trust-directory.ts";

export const trustKeyFile = `trust/${trustFiles.key}`;
export const trustAuthoritiesFile = `trust/${trustFiles.authorities}`;
export const trustRevokedFile = `trust/${trustFiles.revoked}`;

/** Name -> text. */
type Files = Readonly<Record<string, string>>;

/** Returns the private key and certificate of this host's issuing CA, or "" if it has none. */
export function caIn(directory: string): string {
  const authority = readCa(trustDirectoryOf(directory));
  return authority === null ? "" : authority.key + authority.certificate;
}

/** Returns the CA key file, and the file of trusted CAs with the issuing one first. */
export function trustTexts({ authority, rotation }: SecretsContents): Files {
  if (authority === "") return {};
  const certificates = [authority, rotation.next.authority ?? "", rotation.before.authority ?? ""];
  return {
    [trustKeyFile]: privateKeyOf(authority),
    [trustAuthoritiesFile]: certificates.flatMap(certificatesIn).join(""),
  };
}

/** Every change includes the current CRLs, because a returning region receives only the latest change. */
export function storedRevocations(directory: string): Files {
  const text = readTextIfAny(join(directory, trustRevokedFile));
  return text === null ? {} : { [trustRevokedFile]: text };
}

/** Issues a CRL for each trusted CA, because OpenSSL refuses all certificates of a CA without one. */
export async function revokedTexts(
  before: SecretsContents,
  next: SecretsContents,
  directory: string,
  at: WallMs,
): Promise<Files> {
  const { revoked } = next.rotation;
  if (revoked.length === 0)
    return trustRevokedFile in storedRevocations(directory) ? { [trustRevokedFile]: "" } : {};
  const keys = [before, next].flatMap(({ authority, rotation }) => [
    authority,
    rotation.next.authority ?? "",
  ]);
  const serials = revoked.map(({ serial }) => serial);
  const lists = certificatesIn(trustTexts(next)[trustAuthoritiesFile] ?? "").map((certificate) => {
    const key = keys.find((one) => one.includes(certificate));
    if (key === undefined)
      throw new HoldfastError("HOLDFAST_SECRET_INVALID", "the private key of a trusted CA is missing");
    return revocationList({ certificate, key: privateKeyOf(key) }, serials, at);
  });
  return { [trustRevokedFile]: revocationsText(revoked, await Promise.all(lists)) };
}

function privateKeyOf(authority: string): string {
  return authority.slice(0, authority.indexOf("-----BEGIN CERTIFICATE"));
}

/**
 * Revokes certificates on this host only, without the control store. Returns an error message, or "" on
 * success.
 */
export async function revokeLocally(
  directory: string,
  certificates: readonly RevokedCertificate[],
  at: WallMs,
): Promise<string> {
  const trust = trustDirectoryOf(directory);
  const authority = readCa(trust);
  const { authorities, revoked } = readTrust(trust);
  if (authority === null) return `${trust} has no CA key to sign the revocation list`;
  if (certificatesIn(authorities ?? "").length > 1)
    return "an old CA is still trusted, but its key is missing: no revocation list can be signed for it";
  const before = revokedIn(revoked);
  const added = certificates.filter(({ serial }) => !before.some((one) => one.serial === serial));
  const all = [...before, ...added.map((one) => ({ ...one, at }))];
  const list = await revocationList(
    authority,
    all.map(({ serial }) => serial),
    at,
  );
  replaceFile(join(trust, trustFiles.revoked), revocationsText(all, [list]), 0o644);
  return "";
}
