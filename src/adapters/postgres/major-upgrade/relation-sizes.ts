/**
 * Compares the size of a table's or index's file on two members. Equal sizes cannot be required: a primary extends relations by empty
 * pages without writing WAL. So each file must reach as far as the last WAL-logged page of the other.
 */
import { open } from "node:fs/promises";

export interface RelationSize {
  readonly bytes: number;
  /** The end of the last page that has an LSN; 0 if none was found. */
  readonly loggedBytes: number;
}

export const emptyRelation: RelationSize = { bytes: 0, loggedBytes: 0 };

const pageBytes = 8192;
/** PostgreSQL extends a relation by at most 512 pages at a time. */
const emptyPagesMax = 1024;

export const isMainFork = (path: string) => /\/\d+(\.\d+)?$/.test(path);

export async function measureRelation(path: string): Promise<RelationSize> {
  await using file = await open(path);
  const { size: bytes } = await file.stat();
  const pages = Math.floor(bytes / pageBytes);
  const lsn = Buffer.alloc(8);
  for (let page = pages - 1; Math.max(0, pages - emptyPagesMax) <= page; page--) {
    await file.read(lsn, 0, lsn.length, page * pageBytes);
    if (lsn.readBigUInt64LE() !== 0n) return { bytes, loggedBytes: (page + 1) * pageBytes };
  }
  return { bytes, loggedBytes: 0 };
}

export function sizesMatch(a: RelationSize, b: RelationSize): boolean {
  return a.loggedBytes <= b.bytes && b.loggedBytes <= a.bytes;
}
