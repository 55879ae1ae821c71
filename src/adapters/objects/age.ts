/**
 * Encrypts objects in the age format (C2SP age-encryption.org/v1), so that the program `age` opens them with the same key.
 *
 * A key file lists secret keys (`AGE-SECRET-KEY-...`) and public keys (`age1...`). Objects are encrypted to its first secret key and to
 * every public key. Further secret keys only decrypt, so a key that has leaked can stay listed without opening anything new.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ArchiveKeys } from "../../core/model/archive.ts";

/** Loaded at the first use: an agent without an encrypted archive does not pay for it. */
const library = () => import("age-encryption");

/** About 3 ms of CPU time. Then the event loop runs again: the agent that encrypts holds a lease. */
const bytesPerTurn = 256 * 1024;

export interface AgeKeys extends ArchiveKeys {
  readonly identities: readonly string[];
}

/** None of the secret keys opens the object. The object itself may be intact. */
export class NoMatchingKey extends Error {}

/** Rejects with a RangeError that names the line, but never quotes it. */
export async function parseKeyFile(text: string): Promise<AgeKeys> {
  const age = await library();
  const identities: string[] = [];
  const [recipients, listed] = [new Set<string>(), new Set<string>()];
  for (const [index, line] of text.split("\n").entries()) {
    const key = line.trim();
    if (/^(ssh-|AGE-PLUGIN-|-----BEGIN|age-encryption\.org)/.test(key))
      throw new RangeError(`line ${index + 1} is an unsupported kind of key: use one from age-keygen`);
    const isSecret = /^AGE-SECRET-KEY-/i.test(key);
    if (!isSecret && !key.startsWith("age1")) continue;
    try {
      const recipient = isSecret ? await age.identityToRecipient(key.toUpperCase()) : key;
      new age.Encrypter().addRecipient(recipient);
      if (!isSecret || identities.length === 0) recipients.add(recipient);
      if (isSecret) identities.push(key.toUpperCase());
      listed.add(recipient);
    } catch {
      throw new RangeError(`the key in line ${index + 1} is damaged`);
    }
  }
  if (recipients.size === 0)
    throw new RangeError("it has no line AGE-SECRET-KEY-1... or age1..., as age-keygen writes them");
  return {
    identities,
    recipients: [...recipients].sort(),
    listed: [...listed].sort(),
    canDecrypt: identities.length > 0,
  };
}

/** The text of a key file with one new key. A classic one, which every version of the program `age` reads. */
export async function generateKeyFile(): Promise<string> {
  return `${await (await library()).generateX25519Identity()}\n`;
}

export async function encrypt(content: Buffer, { recipients }: AgeKeys): Promise<Buffer> {
  const encrypter = new (await library()).Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  return collect(await encrypter.encrypt(inTurns(content)));
}

/** Rejects with `NoMatchingKey`, or with another error if the object was altered or truncated. */
export async function decrypt(bytes: Buffer, { identities }: AgeKeys): Promise<Buffer> {
  const decrypter = new (await library()).Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  // The library tries identities in order, so it reaches this one only if no key matches.
  decrypter.addIdentity({
    unwrapFileKey: () => {
      throw new NoMatchingKey();
    },
  });
  return collect(await decrypter.decrypt(inTurns(bytes)));
}

function inTurns(bytes: Buffer): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    async pull(controller) {
      if (bytes.length <= at) return controller.close();
      if (0 < at) await nextTurn();
      controller.enqueue(bytes.subarray(at, at + bytesPerTurn));
      at += bytesPerTurn;
    },
  });
}

async function collect(stream: ReadableStream<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of stream) parts.push(part);
  return Buffer.concat(parts);
}
