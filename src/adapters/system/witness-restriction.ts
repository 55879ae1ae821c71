/** Keeps passwords and keys away from witnesses, and checks which hosts may sign a restricted change. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SecretsContents } from "../../core/model/secrets.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { loadOrMakeToken } from "../../host/token.ts";
import {
  adminPublicFile,
  deleteKeysMarkerFile,
  hasPasswordsKey,
  isWithheld,
  passwordsFile,
  passwordsKeyFile,
  renewalKeyFile,
  rolesFile,
  sealedPasswordsFile,
  withheldPasswords,
} from "../../host/witness-secrets.ts";
import { adminKeyIn } from "./admin-key.ts";
import type { SigningKey } from "./keys.ts";
import { pendingKeyFile } from "./restricted-change.ts";
import { type Files, hidePasswords, revealPasswords } from "./sealed-files.ts";
import { type StoredSecrets, toJsonFile } from "./secrets-storage.ts";
import { isTlsRequired, trustDirectoryOf } from "./trust-directory.ts";
import { trustKeyFile } from "./trust-texts.ts";

const code = "HOLDFAST_SECRET_INVALID";

export function hasAllPasswords({ texts }: StoredSecrets): boolean {
  return !isWithheld(texts[passwordsFile]);
}

/** Whether a witness of a restricted installation still has to give up keys. */
export function witnessHasSurplusKeys(directory: string): boolean {
  const has = (name: string) => existsSync(join(directory, name));
  if (has(passwordsKeyFile)) return has(deleteKeysMarkerFile);
  return !has(renewalKeyFile) || [trustKeyFile, "etcd-ca.key"].some(has);
}

/** Returns the files that this host stores from an unrestricted change. */
export function filesForHost(
  directory: string,
  stored: StoredSecrets,
  files: Files,
  isWitness: boolean,
): Files {
  const passwords = files[passwordsFile] ?? "";
  const isHidden = isWithheld(passwords);
  // A witness with the key keeps the passwords: it is either the first host, which distributes them, or
  // about to get a member.
  const givesUp = isHidden && isWitness && !hasPasswordsKey(directory);
  if (hasAllPasswords(stored) && !givesUp) return isHidden ? revealPasswords(files, directory) : files;
  const { [rolesFile]: _roles, ...others } = files;
  const hadRoles = readTextIfAny(join(directory, rolesFile)) !== null;
  return {
    ...others,
    [passwordsFile]: withheldPasswords(passwords),
    ...(hadRoles && { [rolesFile]: "{}\n" }),
  };
}

/** The password files for a change. A witness passes on what it has. */
export function passwordFilesOf(
  directory: string,
  stored: StoredSecrets,
  { postgres, roles }: SecretsContents,
  isRestricted: boolean,
): Files {
  const text = stored.texts[passwordsFile];
  if (!hasAllPasswords(stored)) {
    const sealed = readTextIfAny(join(directory, sealedPasswordsFile));
    return { [passwordsFile]: text, ...(sealed !== null && { [sealedPasswordsFile]: sealed }) };
  }
  const files = {
    // Keeps fields that a later version has written.
    [passwordsFile]: toJsonFile({ ...(JSON.parse(text) as object), ...postgres }),
    ...(Object.keys(roles).length > 0 && { [rolesFile]: toJsonFile(roles) }),
  };
  return isRestricted ? files : hidePasswords(files, directory);
}

/** Throws unless this host can sign a restricted change. */
export function prepareAdminKey(directory: string, stored: StoredSecrets, isWitness: boolean): void {
  const isRestricted = stored.adminPublicKey !== null;
  const hasKey = hasPasswordsKey(directory);
  if (!hasKey && (isRestricted || isWitness || !hasAllPasswords(stored)))
    throw new HoldfastError("HOLDFAST_REQUEST_NO_KEY", `this host has no ${passwordsKeyFile}`);
  if (isRestricted) loadAdminKey(directory, stored);
  else if (!isTlsRequired(trustDirectoryOf(directory)))
    throw new HoldfastError(
      code,
      'this needs TLS, because certificates identify the hosts: run "holdfast security tls upgrade" first',
    );
  if (!hasKey) loadOrMakeToken(join(directory, pendingKeyFile));
}

export function loadAdminKey(directory: string, stored: StoredSecrets): SigningKey {
  const key = adminKeyIn(directory);
  if (key.publicKey === stored.adminPublicKey) return key;
  throw new HoldfastError(
    code,
    `${passwordsKeyFile} in ${directory} does not match ${adminPublicFile}: copy both from another database host`,
  );
}
