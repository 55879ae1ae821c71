/**
 * Keeps the replay of CREATE TABLESPACE inside a scratch server's own data directory.
 *
 * The WAL record holds an absolute path, and PostgreSQL has no setting that maps it. On the primary's host, the replay would write into
 * the live tablespace. With an empty path, PostgreSQL 15 and later create the tablespace in `pg_tblspc` itself. So the path is cut off at
 * its first byte, and the record gets a new checksum. Nothing moves, and the archive is not changed.
 */
import { open, readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { readWalName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { crc32c } from "../replication/crc32c.ts";
import { mainData, readNewTablespace, readRecords, type WalSource } from "../replication/wal-reader.ts";

/** One changed byte of the WAL. */
export interface WalEdit {
  readonly lsn: Lsn;
  readonly original: number;
  readonly edited: number;
}

/** A record that creates a tablespace is shorter than a page, so it reaches at most one page into the next segment. */
export interface Neighbors {
  /** The last page of the previous segment. Empty if it is not replayed. */
  readonly before: Buffer;
  /** The first page of the next segment. Empty if it is not replayed. */
  readonly after: Buffer;
}

export const walPageBytes = 8192;
/** Offsets in XLogRecord. */
const managerAt = 17;
const checksumAt = 20;
const recordHeaderBytes = 24;
const tablespaceManager = 5;

/** The edits for all records that begin or end in the segment at `begin`. Some may belong to a neighbor. */
export function findTablespaceEdits(
  segment: Buffer,
  begin: Lsn,
  { before, after }: Neighbors,
): readonly WalEdit[] {
  const end = begin + segment.length;
  const source: WalSource = {
    segmentBytes: segment.length,
    read(lsn, length) {
      const [bytes, from] =
        lsn < begin ? [before, begin - walPageBytes] : lsn < end ? [segment, begin] : [after, end];
      return bytes.subarray(lsn - from, lsn - from + length);
    },
  };
  const edits: WalEdit[] = [];
  // Each page is searched on its own, so nothing that is unreadable earlier in the segment can hide a record.
  for (let page = begin - walPageBytes; page < end; page += walPageBytes)
    for (const offset of candidatesIn(source.read(page, walPageBytes)))
      edits.push(...editsOf(source, page + offset));
  return edits;
}

/** Offsets of the records in a page that may belong to the tablespace manager. Only lengths are read, which is fast. */
function candidatesIn(page: Buffer): readonly number[] {
  if (page.length < walPageBytes) return [];
  const continuedBytes = page.readUInt16LE(2) & 1 ? page.readUInt32LE(16) : 0;
  const found: number[] = [];
  for (let at = headerBytesOf(page) + align(continuedBytes); at < walPageBytes;) {
    const length = page.readUInt32LE(at);
    if (length < recordHeaderBytes) break;
    // The header itself may continue on the next page.
    if ((page[at + managerAt] ?? tablespaceManager) === tablespaceManager) found.push(at);
    at += align(length);
  }
  return found;
}

const align = (bytes: number) => Math.ceil(bytes / 8) * 8;
const headerBytesOf = (page: Buffer) => (page.readUInt16LE(2) & 2 ? 40 : 24);

function editsOf(source: WalSource, lsn: Lsn): readonly WalEdit[] {
  const [record] = readRecords(source, lsn);
  if (record?.lsn !== lsn || !readNewTablespace(record).some((path) => path !== "")) return [];
  const edited = Buffer.from(record.bytes);
  // xl_tblspc_create_rec: the OID, then the path.
  (mainData(edited) as Buffer)[4] = 0;
  const checksum = crc32c(edited.subarray(0, checksumAt), crc32c(edited.subarray(recordHeaderBytes)));
  edited.writeUInt32LE(checksum, checksumAt);
  const inFirstPage = walPageBytes - (lsn % walPageBytes);
  return [...edited.entries()]
    .filter(([at, byte]) => byte !== record.bytes[at])
    .map(([at, byte]) => ({
      lsn: lsn + at + (at < inFirstPage ? 0 : headerBytesOf(source.read(lsn + inFirstPage, 4))),
      original: record.bytes[at] as number,
      edited: byte,
    }));
}

/** Changes `segment` where the edits belong to it. */
export function applyEdits(segment: Buffer, begin: Lsn, edits: readonly WalEdit[]): void {
  for (const { lsn, edited } of edits)
    if (begin <= lsn && lsn < begin + segment.length) segment[lsn - begin] = edited;
}

interface SegmentFile {
  readonly path: string;
  readonly begin: Lsn;
  readonly end: Lsn;
}

async function segmentsIn(walDir: string): Promise<readonly SegmentFile[]> {
  const found: SegmentFile[] = [];
  for (const name of await readdir(walDir)) {
    if (!/^[0-9A-F]{24}(\.partial)?$/.test(name)) continue;
    const path = join(walDir, name);
    const wal = readWalName(name.slice(0, 24), (await stat(path)).size);
    if (wal !== null) found.push({ path, begin: wal.from, end: wal.to });
  }
  return found;
}

/** For a base backup that brings its own WAL: a tablespace may have been created while it was taken. */
export async function confineWalIn(walDir: string): Promise<void> {
  const files = await segmentsIn(walDir);
  const none = Buffer.alloc(0);
  const edits: WalEdit[] = [];
  for (const { path, begin, end } of files) {
    const segment = await readFile(path);
    const next = files.findLast((file) => file.begin === end);
    const after = next ? await firstPageOf(next.path) : none;
    edits.push(...findTablespaceEdits(segment, begin, { before: none, after }));
  }
  await rewrite(files, edits, "original", "edited");
}

/**
 * Restores the original bytes in the WAL of a stopped server. Its last segment begins a new timeline, which standbys and the archive
 * receive, and they must get the same bytes as the old timeline has.
 */
export async function undoEditsIn(walDir: string, edits: readonly WalEdit[]): Promise<void> {
  await rewrite(await segmentsIn(walDir), edits, "edited", "original");
}

async function firstPageOf(path: string): Promise<Buffer> {
  await using file = await open(path, "r");
  const { buffer, bytesRead } = await file.read(Buffer.alloc(walPageBytes), 0, walPageBytes, 0);
  return buffer.subarray(0, bytesRead);
}

async function rewrite(
  files: readonly SegmentFile[],
  edits: readonly WalEdit[],
  from: "original" | "edited",
  to: "original" | "edited",
): Promise<void> {
  for (const edit of edits)
    for (const { path, begin } of files.filter(({ begin, end }) => begin <= edit.lsn && edit.lsn < end)) {
      await using file = await open(path, "r+");
      const { buffer } = await file.read(Buffer.alloc(1), 0, 1, edit.lsn - begin);
      if (buffer[0] === edit[from]) await file.write(Buffer.of(edit[to]), 0, 1, edit.lsn - begin);
    }
}
