/** Reads and writes the files of a secrets directory. */
import { statSync } from "node:fs";
import { chown, mkdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { firstRotation, type Rotation } from "../../core/model/secrets.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { parseJson } from "../../host/files/json.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { loadOrMakeToken } from "../../host/token.ts";
import {
  adminPublicFile,
  passwordsFile,
  rolesFile,
  sealedPasswordsFile,
} from "../../host/witness-secrets.ts";
import { acmeAccountFile, loadOrMakeAcmeAccount } from "./acme-account.ts";
import { loadOrMakeSigningKey, type SigningKey } from "./keys.ts";
import type { Files } from "./sealed-files.ts";
import { loadOrMakePasswords, type Passwords } from "./secrets.ts";
import { trustAuthoritiesFile, trustKeyFile, trustRevokedFile } from "./trust-texts.ts";

const code = "HOLDFAST_SECRET_INVALID";

export const tokenFile = "token";
export const keyFile = "holdfast.key";
export const publicKeyFile = "holdfast.pub";
export const rotationFile = "rotation.json";

export interface StoredSecrets {
  readonly adminPublicKey: string | null;
  readonly token: string;
  readonly signingKey: SigningKey;
  readonly postgres: Passwords;
  readonly rotation: Rotation;
  readonly texts: {
    readonly [passwordsFile]: string;
    readonly [keyFile]: string;
    readonly [rotationFile]: string | null;
  };
}

const watchedFiles = [passwordsFile, tokenFile, keyFile, adminPublicFile, rotationFile] as const;
/** The files that a change may replace, in this order. */
const writeOrder = [
  ...[passwordsFile, rolesFile, sealedPasswordsFile, acmeAccountFile, tokenFile, keyFile, publicKeyFile],
  // Write the key first, because a CA without one looks external. Then the CRLs, because OpenSSL trusts no CA
  // that lacks one.
  ...[trustKeyFile, trustRevokedFile, trustAuthoritiesFile, adminPublicFile, rotationFile],
] as const;

/** Reads the directory, and creates any missing secrets. */
export function readSecrets(directory: string): StoredSecrets {
  const signingKey = loadOrMakeSigningKey(directory);
  loadOrMakeAcmeAccount(directory, signingKey);
  const token = loadOrMakeToken(join(directory, "token"));
  const postgres = loadOrMakePasswords(directory);
  const [passwords, key, rotation] = [passwordsFile, keyFile, rotationFile].map((name) =>
    readTextIfAny(join(directory, name)),
  );
  return {
    adminPublicKey: readTextIfAny(join(directory, adminPublicFile)),
    token,
    signingKey,
    postgres,
    rotation: rotation ? parseRotation(rotation, join(directory, rotationFile)) : firstRotation,
    texts: {
      [passwordsFile]: passwords ?? toJsonFile(postgres),
      [keyFile]: key ?? "",
      [rotationFile]: rotation ?? null,
    },
  };
}

/** The number is written last, so that an interrupted change is repeated as a whole. */
export async function writeSecrets(directory: string, files: Files): Promise<void> {
  for (const name of writeOrder) {
    const text = files[name];
    const isNew = text !== undefined && text !== readTextIfAny(join(directory, name));
    if (isNew) await replaceSecretFile(directory, name, text);
  }
}

/** Keeps the permissions of the file, also when root runs the command. */
export async function replaceSecretFile(directory: string, name: string, text: string): Promise<void> {
  const path = join(directory, name);
  const before = await stat(path).catch(() => null);
  await makeSubdirectory(directory, dirname(path));
  await replaceFileAsync(path, text, before ? before.mode & 0o777 : 0o600);
  const { uid, gid } = before ?? (await stat(directory));
  if (process.getuid?.() === 0) await chown(path, uid, gid);
}

async function makeSubdirectory(directory: string, path: string): Promise<void> {
  if (path === directory || (await mkdir(path, { recursive: true, mode: 0o700 })) === undefined) return;
  const { uid, gid } = await stat(directory);
  if (process.getuid?.() === 0) await chown(path, uid, gid);
}

/** Returns a value that changes whenever one of the watched files does. */
export async function readStamps(directory: string): Promise<string> {
  const stamps = watchedFiles.map((name) => stat(join(directory, name)).then(stampOf, () => "none"));
  return (await Promise.all(stamps)).join();
}

export function readStampsSync(directory: string): string {
  return watchedFiles
    .map((name) => stampOf(statSync(join(directory, name), { throwIfNoEntry: false })))
    .join();
}

function stampOf(found: { readonly mtimeMs: number; readonly ino: number } | undefined): string {
  return found ? `${found.ino} ${found.mtimeMs}` : "none";
}

export function toJsonFile(value: object): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

/** Only commands write this file. After a manual edit, invalid parts are ignored. */
function parseRotation(text: string, path: string): Rotation {
  const parsed = parseJson(text, path, code) as Partial<Rotation> | null;
  return {
    ...firstRotation,
    ...parsed,
    number: Number.isSafeInteger(parsed?.number) ? (parsed?.number as number) : 0,
    login: parsed?.login === "app_b" ? "app_b" : "app",
    logins: parsed?.logins ?? {},
    alsoBefore: Array.isArray(parsed?.alsoBefore) ? parsed.alsoBefore : [],
    next: parsed?.next ?? {},
    before: parsed?.before ?? {},
    revoked: Array.isArray(parsed?.revoked) ? parsed.revoked : [],
  };
}
