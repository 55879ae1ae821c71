/** Encrypts secret files for transfer through the control store, as AES-256-GCM nonce, tag and ciphertext. */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { readTextFile, readTextIfAny } from "../../host/files/text-file.ts";
import {
  hasPasswordsKey,
  passwordsFile,
  passwordsKeyFile,
  rolesFile,
  sealedPasswordsFile,
  withheldPasswords,
} from "../../host/witness-secrets.ts";

/** Name -> text. */
export type Files = Readonly<Record<string, string>>;

const nonceBytes = 12;
const tagBytes = 16;

/** `number` is authenticated too, so that an older change cannot pass for a newer one. */
export function seal(files: Files, key: Buffer, number: number): string {
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(Buffer.from(String(number)));
  const text = Buffer.concat([cipher.update(JSON.stringify(files), "utf8"), cipher.final()]);
  return Buffer.concat([nonce, cipher.getAuthTag(), text]).toString("base64");
}

/** Returns null if the key or number is wrong, or the data is incomplete. */
export function unseal(sealed: string, key: Buffer, number: number): Files | null {
  const bytes = Buffer.from(sealed, "base64");
  try {
    const decipher = createDecipheriv("aes-256-gcm", key, bytes.subarray(0, nonceBytes))
      .setAAD(Buffer.from(String(number)))
      .setAuthTag(bytes.subarray(nonceBytes, nonceBytes + tagBytes));
    const text = Buffer.concat([decipher.update(bytes.subarray(nonceBytes + tagBytes)), decipher.final()]);
    return JSON.parse(text.toString("utf8")) as Files;
  } catch {
    return null;
  }
}

/** The password files of a change, in the form that a witness may read. */
export function hidePasswords(files: Files, directory: string): Files {
  if (!hasPasswordsKey(directory)) return files;
  return {
    [passwordsFile]: withheldPasswords(files[passwordsFile] ?? ""),
    [sealedPasswordsFile]: seal(files, derivedKey(directory, "passwords"), 0),
  };
}

/** The files of a change that has hidden its passwords, for a host that needs them. */
export function revealPasswords(files: Files, directory: string): Files {
  const { [passwordsFile]: _withheld, ...others } = files;
  const sealed = files[sealedPasswordsFile];
  // A witness made the change, and it has no newer passwords.
  if (sealed === undefined || sealed === readTextIfAny(join(directory, sealedPasswordsFile))) return others;
  const revealed = hasPasswordsKey(directory) ? unseal(sealed, derivedKey(directory, "passwords"), 0) : null;
  if (revealed === null)
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `cannot decrypt the new ${passwordsFile} and ${rolesFile}: copy ${passwordsKeyFile} into ${directory} from a host with a database`,
    );
  return { ...others, ...revealed };
}

export function derivedKey(directory: string, purpose: string, file = passwordsKeyFile): Buffer {
  const text = readTextFile(join(directory, file)).trim();
  if (text.length < 24)
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${join(directory, file)} has fewer than 24 characters: copy it from another host with a database`,
    );
  return Buffer.from(hkdfSync("sha256", text, "", `holdfast ${purpose}`, 32));
}
