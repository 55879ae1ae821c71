/** The decryption of release 0.3.0, unchanged: what an agent reads with until a rolling upgrade reaches it. */
import {
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
} from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";

const version = "age-encryption.org/v1";
const chunkBytes = 64 * 1024;
const tagBytes = 16;
/** Between two of them others have their turn: the agent that encrypts holds a lease. */
const chunksPerTurn = 16;

interface AgeKey {
  readonly secret: Buffer;
  readonly recipient: Buffer;
}

/** `text`: a file as `age-keygen` writes it. Throws a RangeError with what is wrong. */
export function readAgeKey(text: string): AgeKey {
  const line = /^AGE-SECRET-KEY-1[A-Z0-9]+$/m.exec(text.toUpperCase())?.[0];
  if (line === undefined)
    throw new RangeError("it has no line AGE-SECRET-KEY-1..., as age-keygen writes one");
  const secret = fromBech32(line.toLowerCase());
  if (secret?.length !== 32) throw new RangeError("its line AGE-SECRET-KEY-1... is damaged");
  return { secret, recipient: publicKeyOf(secret) };
}

/** Throws if the object was altered, cut, or encrypted for another key. */
export async function decrypt(bytes: Buffer, { secret, recipient }: AgeKey): Promise<Buffer> {
  const mark = bytes.indexOf("\n--- ");
  const end = bytes.indexOf("\n", mark + 1);
  if (!bytes.subarray(0, version.length).equals(Buffer.from(version)) || mark < 0 || end < 0)
    throw new Error("it is not in the format of age");
  const head = bytes.toString("latin1", 0, mark + 4);
  const fileKey = [...head.matchAll(/^-> X25519 (\S+)\n(\S+)$/gm)]
    .map(([, share = "", wrapped = ""]) => {
      const theirs = Buffer.from(share, "base64");
      const key = wrapKey(agree(secret, theirs), theirs, recipient);
      return open(key, Buffer.alloc(12), Buffer.from(wrapped, "base64"));
    })
    .find((found) => found !== null);
  if (!fileKey)
    throw new Error(
      "it was encrypted for another key than the one in keyFile of the archive: the recovery kit of that time has it",
    );
  if (bytes.toString("latin1", mark + 5, end) !== base64(headerMac(fileKey, head)))
    throw new Error("its head was altered");
  const key = expand(fileKey, bytes.subarray(end + 1, end + 17), "payload");
  const payload = bytes.subarray(end + 17);
  const sealedBytes = chunkBytes + tagBytes;
  const last = Math.max(0, Math.ceil(payload.length / sealedBytes) - 1);
  const parts: Buffer[] = [];
  for (let n = 0; n <= last; n++) {
    const part = open(
      key,
      chunkNonce(n, n === last),
      payload.subarray(n * sealedBytes, (n + 1) * sealedBytes),
    );
    if (part === null) throw new Error("it was altered or cut");
    parts.push(part);
    if (n % chunksPerTurn === chunksPerTurn - 1) await nextTurn();
  }
  return Buffer.concat(parts);
}

const base64 = (bytes: Buffer) => bytes.toString("base64").replace(/=+$/, "");

function expand(key: Buffer, salt: Buffer, info: string): Buffer {
  return Buffer.from(hkdfSync("sha256", key, salt, info, 32));
}

function wrapKey(shared: Buffer, share: Buffer, recipient: Buffer): Buffer {
  return expand(shared, Buffer.concat([share, recipient]), `${version}/X25519`);
}

function headerMac(fileKey: Buffer, head: string): Buffer {
  return createHmac("sha256", expand(fileKey, Buffer.alloc(0), "header"))
    .update(head)
    .digest();
}

/** Eleven bytes of a counter, and whether it is the last. */
function chunkNonce(n: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(n, 5, 6);
  nonce[11] = isLast ? 1 : 0;
  return nonce;
}

/** null: it was sealed with another key, or altered. */
function open(key: Buffer, nonce: Buffer, sealed: Buffer): Buffer | null {
  if (sealed.length < tagBytes) return null;
  const cipher = createDecipheriv("chacha20-poly1305", key, nonce, { authTagLength: tagBytes });
  cipher.setAuthTag(sealed.subarray(-tagBytes));
  const plain = cipher.update(sealed.subarray(0, -tagBytes));
  try {
    return Buffer.concat([plain, cipher.final()]);
  } catch {
    return null;
  }
}

/** Node takes keys of X25519 only with the frame of a certificate's key. */
const privateFrame = Buffer.from("302e020100300506032b656e04220420", "hex");
const publicFrame = Buffer.from("302a300506032b656e032100", "hex");

function privateKey(secret: Buffer): KeyObject {
  return createPrivateKey({ key: Buffer.concat([privateFrame, secret]), format: "der", type: "pkcs8" });
}

function publicKeyOf(secret: Buffer): Buffer {
  return createPublicKey(privateKey(secret)).export({ format: "der", type: "spki" }).subarray(-32);
}

function agree(secret: Buffer, theirs: Buffer): Buffer {
  const key = createPublicKey({ key: Buffer.concat([publicFrame, theirs]), format: "der", type: "spki" });
  return diffieHellman({ privateKey: privateKey(secret), publicKey: key });
}

const signs = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";

/** BIP 173, without its limit on length. */
function checksum(prefix: string, values: readonly number[]): number {
  const all = [
    ...[...prefix].map((sign) => sign.charCodeAt(0) >> 5),
    0,
    ...[...prefix].map((sign) => sign.charCodeAt(0) & 31),
    ...values,
  ];
  return all.reduce((sum, value) => {
    const top = sum >>> 25;
    const next = ((sum & 0x1ffffff) << 5) ^ value;
    return [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3].reduce(
      (mixed, factor, bit) => ((top >> bit) & 1 ? mixed ^ factor : mixed),
      next,
    );
  }, 1);
}

function regroup(values: Iterable<number>, from: number, to: number): readonly number[] {
  const found: number[] = [];
  let [bits, count] = [0, 0];
  for (const value of values) {
    bits = ((bits << from) | value) & 0xfffff;
    for (count += from; count >= to;) {
      count -= to;
      found.push((bits >> count) & ((1 << to) - 1));
    }
  }
  if (from > to && count > 0) found.push((bits << (to - count)) & ((1 << to) - 1));
  return found;
}

/** null: a sign is wrong. */
function fromBech32(text: string): Buffer | null {
  const cut = text.lastIndexOf("1");
  const values = [...text.slice(cut + 1)].map((sign) => signs.indexOf(sign));
  if (values.includes(-1) || checksum(text.slice(0, cut), values) !== 1) return null;
  return Buffer.from(regroup(values.slice(0, -6), 5, 8));
}
