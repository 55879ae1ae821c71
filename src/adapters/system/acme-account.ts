/** The key of the account with which edges order certificates by ACME. */
import { createECDH, createPrivateKey } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { readOrMakeFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import type { SigningKey } from "./keys.ts";

export const acmeAccountFile = "acme.key";

/**
 * Reads or creates `acme.key` (P-256, PEM). Every host derives the same key from the signing key, so it need
 * not be copied. Rotating the signing key does not change it.
 */
export function loadOrMakeAcmeAccount(directory: string, key: SigningKey): string {
  const path = join(directory, acmeAccountFile);
  const deriveKey = () => accountOf(key.derive("acme account"));
  // Only the directory's owner creates the file. Another user's file would be unreadable to the services.
  const ownsDirectory = statSync(directory).uid === process.getuid?.();
  try {
    return ownsDirectory ? readOrMakeFile(path, deriveKey) : (readTextIfAny(path) ?? deriveKey());
  } catch {
    return deriveKey();
  }
}

function accountOf(secret: Buffer): string {
  // Keep the scalar below the order of the curve.
  secret[0] = (secret[0] as number) & 0x7f;
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(secret);
  // An uncompressed point: 0x04, x, y.
  const point = curve.getPublicKey();
  const text = (part: Buffer) => part.toString("base64url");
  const [x, y] = [text(point.subarray(1, 33)), text(point.subarray(33))];
  const jwk = { kty: "EC", crv: "P-256", x, y, d: text(secret) };
  return createPrivateKey({ format: "jwk", key: jwk }).export({ format: "pem", type: "pkcs8" }) as string;
}
