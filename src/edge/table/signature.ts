/** Ed25519 signatures over the canonical JSON of a table, so that an edge takes tables only from an agent (TABLE-2). */
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign, verify } from "node:crypto";
import type { RoutingTable, SignedTable } from "../../core/model/routing.ts";
import { canonicalJson } from "../../core/traffic/canonical.ts";

export function sha256(text: string): string {
  return createHash("sha256").update(text, "utf8").digest("hex");
}

/** `privateKeyPem` must be in PKCS#8 format. */
export function signTable(table: RoutingTable, keyId: string, privateKeyPem: string): SignedTable {
  const signature = sign(null, Buffer.from(canonicalJson(table), "utf8"), createPrivateKey(privateKeyPem));
  return { table, keyId, signature: signature.toString("base64") };
}

/** Key id -> public key, SPKI in DER, base64. */
export type PublicKeys = Readonly<Record<string, string>>;

/**
 * Returns why the signature is invalid, or an empty string if it is valid. `canonical` is the canonical JSON of the table,
 * if the caller has it.
 */
export function verifyTable(
  signed: SignedTable,
  keys: PublicKeys,
  canonical: string = canonicalJson(signed.table),
): string {
  const { keyId, signature } = signed;
  return verifyText(canonical, keyId, signature, keys, "table");
}

/** Verifies the signature of `text` with the key `keyId`. Returns why it is invalid, or "" if it is valid. */
export function verifyText(
  text: string,
  keyId: string,
  signature: string,
  keys: PublicKeys,
  what = "text",
): string {
  if (!Object.hasOwn(keys, keyId)) return `this edge does not know the key ${JSON.stringify(keyId)}`;
  let key: KeyObject;
  try {
    key = createPublicKey({ key: Buffer.from(keys[keyId]!, "base64"), format: "der", type: "spki" });
  } catch (error) {
    return `key ${keyId} is not a public key (SPKI, base64): ${String(error)}`;
  }
  if (verify(null, Buffer.from(text, "utf8"), key, Buffer.from(signature, "base64"))) return "";
  return `the signature by ${keyId} does not match the ${what}`;
}
