/** A change of secrets in a restricted installation: signed with the admin key, and only in part readable by a witness. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { SecretsRecord } from "../../core/model/secrets.ts";
import { moveSync } from "../../host/files/durable.ts";
import {
  adminPublicFile,
  hasPasswordsKey,
  passwordsKeyFile,
  sharedWithWitnesses,
} from "../../host/witness-secrets.ts";
import { adminKeyIn } from "./admin-key.ts";
import type { SigningKey } from "./keys.ts";
import { derivedKey, type Files, seal, unseal } from "./sealed-files.ts";

/** A new `passwords.key`, until the control store has accepted its change: another host may create one concurrently. */
export const pendingKeyFile = `${passwordsKeyFile}.tmp`;

/** Differs from that of other changes, so that no agent can mistake the witnesses' part for the whole. */
export const restrictedPurpose = "restricted secrets";

export const signedTextOf = ({ number, did, by, at, sealed }: SecretsRecord) =>
  `holdfast secrets ${JSON.stringify([number, did, by, at, sealed])}`;

export function sealRestricted(
  header: Omit<SecretsRecord, "sealed">,
  files: Files,
  signingKey: SigningKey,
  directory: string,
): SecretsRecord {
  const keyFile = hasPasswordsKey(directory) ? passwordsKeyFile : pendingKeyFile;
  const adminKey = adminKeyIn(directory, keyFile);
  const all = { ...files, [adminPublicFile]: adminKey.publicKey };
  const inner = seal(all, derivedKey(directory, restrictedPurpose, keyFile), header.number);
  const outer = { ...sharedWithWitnesses(all), inner };
  const record = { ...header, sealed: seal(outer, signingKey.derive(restrictedPurpose), header.number) };
  return { ...record, adminSignature: adminKey.sign(signedTextOf(record)) };
}

/** All files of a change, from the witnesses' part. Returns null if the directory lacks the right key. */
export function unsealRestricted({ inner = "" }: Files, number: number, directory: string): Files | null {
  const keyFile = hasPasswordsKey(directory) ? passwordsKeyFile : pendingKeyFile;
  if (!existsSync(join(directory, keyFile))) return null;
  const files = unseal(inner, derivedKey(directory, restrictedPurpose, keyFile), number);
  if (files !== null && keyFile === pendingKeyFile)
    moveSync(join(directory, keyFile), join(directory, passwordsKeyFile));
  return files;
}
