/**
 * Compresses objects with zstd, and encrypts them if there is a key. Earlier releases may have used gzip.
 * Stored names have the standard extensions, so the programs zstd, gzip and age can read them.
 */
import { promisify } from "node:util";
import * as zlib from "node:zlib";
import type { ArchiveKeys } from "../../core/model/archive.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { ObjectInfo, Objects } from "../../ports/objects.ts";
import { type AgeKeys, decrypt, encrypt, NoMatchingKey } from "./age.ts";
import { RequestLimit } from "./request-limit.ts";

/**
 * Parameters from zstd.h. 100 is `ZSTD_c_compressionLevel`: the default of 3 takes five times the CPU time of
 * 1 on digits, and makes text only a tenth smaller. 201 is `ZSTD_c_checksumFlag`, which detects corruption.
 */
const params = { 100: 1, 201: 1 };
/**
 * Sizes one chunk for the whole output. Otherwise Node switches threads every 16 KB, and then copies the
 * result.
 */
const chunkOptionsFor = ({ length }: Buffer) => ({ chunkSize: length < 2 ** 16 ? 2 ** 18 : 17 * 2 ** 20 });
const compress = promisify(zlib.zstdCompress);
const decompress = promisify(zlib.zstdDecompress);
const gunzip = promisify(zlib.gunzip);

/** WAL is packed in the agent, which needs its event loop and some of its four threads for the lease and for files. */
const walPacking = new RequestLimit(2);

/** Small metadata files contain no table data, and stay human-readable. */
const isPlain = (name: string) => /\.(json|history)$/.test(name);

export class PackedObjects implements Objects {
  readonly title: string;
  readonly uploadsMax: number | undefined;
  readonly #destination: Objects;
  readonly #readKeys: () => Promise<AgeKeys | null>;

  /** Objects are not encrypted if `readKeys` returns null. */
  constructor(destination: Objects, readKeys: () => Promise<AgeKeys | null> = async () => null) {
    this.#destination = destination;
    this.#readKeys = readKeys;
    this.title = destination.title;
    this.uploadsMax = destination.uploadsMax;
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<"stored" | "there" | "differs"> {
    if (isPlain(name)) return this.#destination.put(name, content, signal);
    const keys = await this.#readKeys();
    const packed = `${name}.zst`;
    const stored = keys ? `${packed}.age` : packed;
    const prepare = async () => {
      const bytes = await compress(content, { params, chunkSize: content.length + 2 ** 17 });
      return keys ? encrypt(bytes, keys) : bytes;
    };
    const bytes = await (name.startsWith("wal/") ? walPacking.run(prepare, signal) : prepare());
    const outcome = await this.#destination.put(stored, bytes, signal);
    if (outcome !== "differs") return outcome;
    // Encryption is randomized, and another version may compress differently.
    try {
      return (await this.get(stored, signal))?.equals(content) ? "there" : "differs";
    } catch (error) {
      if ((error as HoldfastError).code !== "HOLDFAST_ARCHIVE_KEY") throw error;
      // Agents store the same WAL under the same name. Two base backups with one name are never the same.
      return name.startsWith("base/") ? "differs" : "there";
    }
  }

  /** `stored` includes the extensions, as returned by `list`. */
  async get(stored: string, signal: AbortSignal): Promise<Buffer | null> {
    const bytes = await this.#destination.get(stored, signal);
    if (bytes === null) return null;
    try {
      if (!stored.endsWith(".age")) return await unpack(stored, bytes);
      const keys = await this.#readKeys();
      if (keys === null) throw this.#missingKeyError(stored, "the topology names no keyFile");
      if (!keys.canDecrypt) throw this.#missingKeyError(stored, "keyFile has only public keys on this host");
      return await unpack(stored.slice(0, -".age".length), await decrypt(bytes, keys));
    } catch (cause) {
      if (cause instanceof HoldfastError) throw cause;
      if (cause instanceof NoMatchingKey)
        throw this.#missingKeyError(stored, "no key in keyFile can decrypt it");
      const because = cause instanceof Error ? cause.message : String(cause);
      throw new HoldfastError(
        "HOLDFAST_ARCHIVE_DAMAGED",
        `${stored} in ${this.title} cannot be read: ${because}`,
        cause,
      );
    }
  }

  #missingKeyError(stored: string, because: string): HoldfastError {
    return new HoldfastError(
      "HOLDFAST_ARCHIVE_KEY",
      `${stored} in ${this.title} is encrypted, and ${because}: add the secret key that was in use at that time to keyFile`,
    );
  }

  async keys(): Promise<ArchiveKeys | null> {
    const keys = await this.#readKeys();
    return keys && { recipients: keys.recipients, listed: keys.listed, canDecrypt: keys.canDecrypt };
  }

  list(prefix: string, signal: AbortSignal, after?: string): Promise<readonly ObjectInfo[]> {
    return this.#destination.list(prefix, signal, after);
  }

  async replaces(signal: AbortSignal): Promise<boolean> {
    return (await this.#destination.replaces?.(signal)) ?? false;
  }

  async isWriteOnly(signal: AbortSignal): Promise<boolean> {
    return (await this.#destination.isWriteOnly?.(signal)) ?? false;
  }

  remove(stored: string, signal: AbortSignal): Promise<boolean> {
    return this.#destination.remove(stored, signal);
  }
}

async function unpack(stored: string, packed: Buffer): Promise<Buffer> {
  if (stored.endsWith(".gz"))
    return unpackTiny(zlib.gunzipSync, packed) ?? gunzip(packed, chunkOptionsFor(packed));
  if (!stored.endsWith(".zst")) return packed;
  return unpackTiny(zlib.zstdDecompressSync, packed) ?? decompress(packed, chunkOptionsFor(packed));
}

const tinyBytes = 2048;

/** For one row's WAL, another thread and a large buffer cost more than the work. Returns null for anything else. */
function unpackTiny(
  unpackSync: (packed: Buffer, options: { chunkSize: number; maxOutputLength: number }) => Buffer,
  packed: Buffer,
): Buffer | null {
  if (tinyBytes < packed.length) return null;
  try {
    return unpackSync(packed, { chunkSize: tinyBytes, maxOutputLength: tinyBytes });
  } catch {
    // The result is larger, or the object is damaged, which the ordinary way reports.
    return null;
  }
}
