/**
 * Compiles a bundled program. `NAME.js` is its code, `NAME.lines` maps its lines to the sources, and `NAME.cache` is V8's code cache.
 *
 * A cache only saves time. V8 itself compares no more than the length of the source, and crashes on a damaged cache. So a cache
 * begins with a checksum of the source, of Node's version and of its own contents, and is ignored unless that matches.
 */
import { readFileSync } from "node:fs";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

export interface Bundle {
  readonly file: string;
  /** Of the source. */
  readonly checksum: number;
  readonly script: Script;
  readonly isCached: boolean;
}

export const cacheFileOf = (file: string) => file.replace(/\.js$/, ".cache");

export function compileBundle(file: string, usesCache = true): Bundle {
  const source = readFileSync(file);
  const checksum = crc32(source);
  const cachedData = usesCache ? readCache(file, checksum) : undefined;
  // A bundle is ASCII. Node keeps a large Latin-1 string outside the heap.
  const script = new Script(source.toString("latin1"), { filename: file, ...(cachedData && { cachedData }) });
  return { file, checksum, script, isCached: cachedData !== undefined && !script.cachedDataRejected };
}

/** The contents of the cache file, with every function that has been compiled so far. */
export function cacheOf({ script, checksum }: Bundle): Buffer {
  const data = script.createCachedData();
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(cacheChecksum(data, checksum));
  return Buffer.concat([header, data]);
}

/** V8 copies a cache that is not aligned to 8 bytes. */
const headerBytes = 8;

function readCache(file: string, sourceChecksum: number): Buffer | undefined {
  try {
    const cache = readFileSync(cacheFileOf(file));
    const data = cache.subarray(headerBytes);
    return cache.readUInt32LE() === cacheChecksum(data, sourceChecksum) ? data : undefined;
  } catch {
    return undefined;
  }
}

function cacheChecksum(data: Buffer, sourceChecksum: number): number {
  return crc32(data, crc32(`${process.version} ${process.arch}`, sourceChecksum));
}
