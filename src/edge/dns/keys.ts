/** Reads a zone's keys from their files: DNSSEC signing keys, and TSIG keys for transfers. */
import { createHmac, createPrivateKey, createPublicKey, sign } from "node:crypto";
import { algorithms, keyData, type Signer } from "../../core/dns/sign.ts";
import { type Mac, parseTsigKey, type TsigKey } from "../../core/dns/tsig.ts";
import { readBounded } from "../../host/files/bounded-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";

/** Interval at which signatures are renewed. All edges renew at the same instants, so that they sign alike. */
const signingPeriodSeconds = 3 * 86_400;
/** Long enough that a secondary that is cut off for two weeks still has valid signatures. */
const validForSeconds = 21 * 86_400;
/** Allowance for resolvers whose clocks are slow. */
const clockSkewSeconds = 3600;

export const hmac: Mac = ({ hash, secret }, bytes) =>
  createHmac(hash, Buffer.from(secret, "base64")).update(bytes, "latin1").digest().toString("latin1");

export function readTsigKey(file: string): TsigKey {
  const key = parseTsigKey(readTextFile(file));
  if (key === null) throw new Error(`${file} has no TSIG key: \`tsig-keygen NAME\` writes one`);
  return key;
}

/** Number of the signing period since 1970. */
export function signingPeriodAt(nowSeconds: number): number {
  return Math.floor(nowSeconds / signingPeriodSeconds);
}

export function readSigner(files: readonly string[], period: number): Signer {
  const keys = files.map(readSigningKey);
  const [first] = keys;
  if (first === undefined) throw new Error("there is no key to sign with");
  const mismatched = keys.find(({ algorithm }) => algorithm !== first.algorithm);
  if (mismatched)
    throw new Error(
      `${mismatched.file} is of another type than ${first.file}: resolvers require signatures of each type. To change the type, stop signing first`,
    );
  const from = period * signingPeriodSeconds - clockSkewSeconds;
  return {
    keys: keys.map(({ algorithm, publicKey }) => keyData(algorithm, publicKey)),
    sign: (bytes) => sign(first.hash, Buffer.from(bytes, "latin1"), first.key).toString("latin1"),
    from,
    until: from + validForSeconds,
  };
}

/** Shorter RSA keys can be broken; longer ones make responses too large for UDP. */
const rsaBits = { least: 2048, most: 4096 } as const;

function readSigningKey(file: string) {
  const key = createPrivateKey(readBounded(file));
  const { x = "", e = "", n = "" } = createPublicKey(key).export({ format: "jwk" });
  const bytesOf = (text: string) => Buffer.from(text, "base64url").toString("latin1");
  const { modulusLength = 0 } = key.asymmetricKeyDetails ?? {};
  if (key.asymmetricKeyType === "ed25519")
    return { file, key, algorithm: algorithms.ed25519, hash: null, publicKey: bytesOf(x) };
  if (key.asymmetricKeyType === "rsa" && rsaBits.least <= modulusLength && modulusLength <= rsaBits.most) {
    const exponent = bytesOf(e);
    const publicKey = String.fromCharCode(exponent.length) + exponent + bytesOf(n);
    return { file, key, algorithm: algorithms.rsaSha256, hash: "sha256", publicKey };
  }
  throw new Error(
    `${file} contains a key of type ${key.asymmetricKeyType}${modulusLength > 0 ? ` with ${modulusLength} bits` : ""}: \`openssl genpkey -algorithm ed25519\` generates a supported one`,
  );
}
