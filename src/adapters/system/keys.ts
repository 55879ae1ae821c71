/** Ed25519 keys that sign routing tables. They are created at the first start, and stored in PEM files. */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  sign as signBytes,
  verify as verifyBytes,
} from "node:crypto";
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { digest } from "../../host/digest.ts";
import { readFileIfAny, readOrMakeFile, replaceFile } from "../../host/files/atomic-file.ts";

export interface SigningKey {
  /** First 16 hexadecimal digits of the SHA-256 of the public key (SPKI). */
  readonly keyId: string;
  /** PEM, for verification. */
  readonly publicKey: string;
  /** Base64. */
  sign(text: string): string;
  /** 256 bits for another purpose. Only an owner of this key can derive them, and always gets the same. */
  derive(purpose: string): Buffer;
}

export interface VerifyingKeys {
  /** False for an unknown key, a wrong signature, or one that is not base64. */
  verify(text: string, keyId: string, signature: string): boolean;
}

/** Reads `<directory>/holdfast.key` (0600) and `<directory>/holdfast.pub`, and creates them if they are missing. */
export function loadOrMakeSigningKey(directory: string): SigningKey {
  const path = join(directory, "holdfast.key");
  const key = signingKeyIn(readOrMakeFile(path, makeSigningKey), path);
  const publicPath = join(directory, "holdfast.pub");
  if (readFileIfAny(publicPath) !== key.publicKey) replaceFile(publicPath, key.publicKey, 0o644);
  return key;
}

/** A private key, PEM. */
export function makeSigningKey(): string {
  return generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }) as string;
}

/** `path` names the key's file in error messages. */
export function signingKeyIn(pem: string, path: string): SigningKey {
  const privateKey = readKey(path, pem, createPrivateKey);
  const publicKey = createPublicKey(privateKey).export({ type: "spki", format: "pem" }) as string;
  const secret = () => privateKey.export({ type: "pkcs8", format: "der" });
  return {
    keyId: keyIdOf(createPublicKey(publicKey)),
    publicKey,
    sign: (text) => signBytes(null, Buffer.from(text), privateKey).toString("base64"),
    derive: (purpose) => Buffer.from(hkdfSync("sha256", secret(), "", `holdfast ${purpose}`, 32)),
  };
}

/** The form in which edges receive the keys: key id -> SPKI in DER, base64. */
export function publicKeysOf(pems: readonly string[]): Readonly<Record<string, string>> {
  const keys = pems.map((pem) => readKey("public key", pem, createPublicKey));
  return Object.fromEntries(
    keys.map((key) => [keyIdOf(key), key.export({ type: "spki", format: "der" }).toString("base64")]),
  );
}

/** The keys whose signatures are accepted, from PEM texts of public keys. There are several during a key change. */
export function verifyingKeys(pems: readonly string[]): VerifyingKeys {
  const keys = new Map<string, KeyObject>();
  for (const pem of pems) {
    const key = readKey("public key", pem, createPublicKey);
    keys.set(keyIdOf(key), key);
  }
  return {
    verify(text, keyId, signature) {
      const key = keys.get(keyId);
      if (key === undefined) return false;
      return verifyBytes(null, Buffer.from(text), key, Buffer.from(signature, "base64"));
    },
  };
}

function keyIdOf(key: KeyObject): string {
  return digest(key.export({ type: "spki", format: "der" })).slice(0, 16);
}

function readKey(path: string, pem: string, read: (pem: string) => KeyObject): KeyObject {
  let key: KeyObject;
  try {
    key = read(pem);
  } catch (error) {
    throw new HoldfastError(
      "HOLDFAST_KEY_INVALID",
      `${path} contains no key: ${(error as Error).message}`,
      error,
    );
  }
  if (key.asymmetricKeyType !== "ed25519") {
    throw new HoldfastError(
      "HOLDFAST_KEY_INVALID",
      `${path} contains a key for ${key.asymmetricKeyType}, not ed25519`,
    );
  }
  return key;
}

export function isSignedWith(publicKey: string, text: string, signature: string): boolean {
  return verifyBytes(null, Buffer.from(text), publicKey, Buffer.from(signature, "base64"));
}
