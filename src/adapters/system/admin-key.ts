/** The keys that database hosts derive from `passwords.key`, and that witnesses and edges therefore cannot compute (ADR 0063). */
import { createHmac, createPrivateKey } from "node:crypto";
import { join } from "node:path";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { loadOrMakeToken } from "../../host/token.ts";
import { adminPublicFile, passwordsKeyFile } from "../../host/witness-secrets.ts";
import { type SigningKey, signingKeyIn } from "./keys.ts";
import { derivedKey } from "./sealed-files.ts";

/** PKCS #8 of an Ed25519 key, up to its 32 bytes (RFC 8410, section 7). */
const pkcs8Prefix = Buffer.from("302e020100300506032b657004220420", "hex");

/** Signs topologies, users, sessions and rotations. */
export function adminKeyIn(directory: string, file = passwordsKeyFile): SigningKey {
  const key = Buffer.concat([pkcs8Prefix, derivedKey(directory, "admin key", file)]);
  const pem = createPrivateKey({ key, format: "der", type: "pkcs8" }).export({
    type: "pkcs8",
    format: "pem",
  });
  return signingKeyIn(pem as string, file);
}

/** Makes a new installation a restricted one. */
export function createAdminKey(directory: string): void {
  loadOrMakeToken(join(directory, passwordsKeyFile));
  replaceFile(join(directory, adminPublicFile), adminKeyIn(directory).publicKey, 0o644);
}

/** The text of a requester's `renewal.key`. */
export function renewalKeyFor(directory: string, requester: string): string {
  return `${createHmac("sha256", derivedKey(directory, "renewal")).update(requester).digest("hex")}\n`;
}
