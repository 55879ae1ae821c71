/** Computes PostgreSQL's data checksums of pages (checksum_impl.h), in files that no server has open. */
import { open, readdir } from "node:fs/promises";
import { join } from "node:path";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import { listDirectory } from "../server/storage/managed-files.ts";

const pageBytes = 8192;
/** 1 GiB. All packages of PostgreSQL are built with this size, and with the same page size. */
const pagesPerFile = 131_072;
const lanes = 32;
const prime = 16_777_619;

const offsets = Int32Array.of(
  ...[
    0x5b1f36e9, 0xb8525960, 0x02ab50aa, 0x1de66d2a, 0x79ff467a, 0x9bb9f8a3, 0x217e7cd2, 0x83e13d2c,
    0xf8d4474f, 0xe39eb970, 0x42c6ae16, 0x993216fa, 0x7b093b5d, 0x98daff3c, 0xf718902a, 0x0b1c9cdb,
    0xe58f764b, 0x187636bc, 0x5d7b3bb1, 0xe73de7de, 0x92bec979, 0xcca6c0b2, 0x304a0979, 0x85aa43d4,
    0x783125bb, 0x6ca8eaa2, 0xe407eac6, 0x4b5cfc3e, 0x9fbf8c76, 0x15ca20be, 0xf2ca9fd3, 0x959bd756,
  ],
);

/**
 * FNV-1a in 32 lanes, where each round mixes in its own upper bits. The block number reveals a page in the wrong place. `page`
 * must begin at a multiple of 4 in its memory.
 */
export function pageChecksum(page: Buffer, block: number): number {
  const sums = offsets.slice();
  // The checksum itself, in the lower half of the third word, is left out. Two rounds of zeros at the end mix the last words
  // too.
  const words = new Int32Array(pageBytes / 4 + 2 * lanes);
  words.set(new Int32Array(page.buffer, page.byteOffset, pageBytes / 4));
  words[2] = (words[2] as number) & ~0xffff;
  for (let at = 0; at < words.length; at += 1) {
    const lane = at % lanes;
    const value = (sums[lane] as number) ^ (words[at] as number);
    sums[lane] = Math.imul(value, prime) ^ (value >>> 17);
  }
  const all = sums.reduce((one, other) => one ^ other, 0) ^ block;
  return ((all >>> 0) % 65_535) + 1;
}

/**
 * Checks all tables, indexes and their forks below a data directory. Reports one damage per file, with its
 * first bad page.
 */
export async function checkPages(
  dataDir: string,
  signal: AbortSignal,
): Promise<{ readonly pages: number; readonly damages: readonly BackupDamage[] }> {
  let pages = 0;
  const damages: BackupDamage[] = [];
  for (const file of await relationFiles(dataDir)) {
    const segment = Number(/\.(\d+)$/.exec(file)?.[1] ?? 0);
    const handle = await open(join(dataDir, file), "r");
    try {
      const buffer = Buffer.alloc(128 * pageBytes);
      for (let block = segment * pagesPerFile, bad = false; !bad;) {
        signal.throwIfAborted();
        const { bytesRead } = await handle.read(buffer, 0, buffer.length);
        if (bytesRead === 0) break;
        for (let at = 0; at < bytesRead && !bad; at += pageBytes, block += 1) {
          const page = buffer.subarray(at, at + pageBytes);
          pages += 1;
          bad = at + pageBytes > bytesRead || !isSound(page, block);
          if (bad) damages.push({ file, because: `page ${block} does not match its checksum` });
        }
      }
    } finally {
      await handle.close();
    }
  }
  return { pages, damages };
}

/** A page that was never written has no checksum; its upper bound is 0. */
function isSound(page: Buffer, block: number): boolean {
  return page.readUInt16LE(14) === 0 || page.readUInt16LE(8) === pageChecksum(page, block);
}

async function relationFiles(dataDir: string): Promise<readonly string[]> {
  const below = async (parents: readonly string[]) => {
    const found: string[] = [];
    for (const parent of parents)
      for (const entry of await listDirectory(join(dataDir, parent)))
        if (entry.isDirectory()) found.push(`${parent}/${entry.name}`);
    return found;
  };
  // pg_tblspc/OID/PG_VERSION_CATALOG/DATABASE
  const tablespaces = await below(await below(["pg_tblspc"]));
  const folders = ["global", ...(await below(["base", ...tablespaces]))];
  const found = await Promise.all(
    folders.map(async (folder) =>
      (await readdir(join(dataDir, folder))).filter(isRelation).map((name) => `${folder}/${name}`),
    ),
  );
  return found.flat().sort();
}

function isRelation(name: string): boolean {
  return /^\d+(_(fsm|vm|init))?(\.\d+)?$/.test(name);
}
