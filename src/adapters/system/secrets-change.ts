/**
 * Converts a rotation to and from its record in the control store.
 *
 * The record is encrypted with a key derived from the signing key, which only the hosts have.
 */
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SecretGenerators, SecretsContents, SecretsRecord } from "../../core/model/secrets.ts";
import { makeToken } from "../../host/token.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";
import { acmeAccountFile, loadOrMakeAcmeAccount } from "./acme-account.ts";
import { makeSigningKey, signingKeyIn } from "./keys.ts";
import { restrictedPurpose, sealRestricted } from "./restricted-change.ts";
import { type Files, seal, unseal } from "./sealed-files.ts";
import { makePassword } from "./secrets.ts";
import {
  keyFile,
  publicKeyFile,
  rotationFile,
  type StoredSecrets,
  toJsonFile,
  tokenFile,
} from "./secrets-storage.ts";
import { revokedTexts, storedRevocations, trustTexts } from "./trust-texts.ts";
import { passwordFilesOf } from "./witness-restriction.ts";

export const generators: Omit<SecretGenerators, "authority"> = {
  password: makePassword,
  token: makeToken,
  signingKey: makeSigningKey,
  publicKeyOf: (pem) => signingKeyIn(pem, keyFile).publicKey,
  certificateOf: (authority) => certificatesIn(authority).join(""),
};

interface PlannedChange {
  readonly header: Omit<SecretsRecord, "sealed">;
  readonly before: SecretsContents;
  readonly after: SecretsContents;
  readonly isRestricted: boolean;
}

export async function encryptChange(
  directory: string,
  stored: StoredSecrets,
  { header, before, after, isRestricted }: PlannedChange,
): Promise<SecretsRecord> {
  const { signingKey } = after;
  const files = {
    ...passwordFilesOf(directory, stored, after, isRestricted),
    [acmeAccountFile]: loadOrMakeAcmeAccount(directory, stored.signingKey),
    [tokenFile]: `${after.token}\n`,
    [keyFile]: signingKey,
    [publicKeyFile]: generators.publicKeyOf(signingKey),
    ...trustTexts(after),
    ...(/^(rotate|retire|revoke) authority$/.test(header.did)
      ? await revokedTexts(before, after, directory, header.at)
      : storedRevocations(directory)),
    [rotationFile]: toJsonFile(after.rotation),
  };
  // Encrypted with the key that all hosts have by the time that it is used (ROTATE-3).
  const key = signingKeyIn(signingKey, keyFile);
  return isRestricted
    ? sealRestricted(header, files, key, directory)
    : { ...header, sealed: seal(files, key.derive("secrets"), header.number) };
}

export function decryptChange(
  directory: string,
  { signingKey, rotation }: StoredSecrets,
  { sealed, number, did, adminSignature }: SecretsRecord,
): Files {
  const { "signing-key": next } = rotation.next;
  // If an earlier attempt was interrupted, the next key may already have replaced this host's own.
  const keys = [signingKey, ...(next === undefined ? [] : [signingKeyIn(next, rotationFile)])];
  for (const key of keys) {
    const files = unseal(sealed, key.derive(adminSignature ? restrictedPurpose : "secrets"), number);
    if (files !== null) return files;
  }
  throw new HoldfastError(
    "HOLDFAST_SECRET_INVALID",
    `"${did}" cannot be read with ${keyFile} in ${directory}, which differs from the key of the region that made the change: copy the whole directory from that region`,
  );
}
