/** Reads pages, records and commits from PostgreSQL's WAL (versions 15 to 19), without pg_waldump. */
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import type { LostTransaction } from "../../../ports/database.ts";
import { crc32c } from "./crc32c.ts";

/** The XLOG_PAGE_MAGIC of each PostgreSQL version, from xlog_internal.h. */
const magics: ReadonlyMap<number, number> = new Map([
  [0xd110, 15],
  [0xd113, 16],
  [0xd116, 17],
  [0xd118, 18],
  [0xd122, 19],
]);

const pageBytes = 8192;
const recordHeaderBytes = 24;
/** The header size of a segment's first page. Other pages have 24 bytes. */
const longHeaderBytes = 40;
/** PostgreSQL's own limit (XLogRecordMaxSize). */
const recordMaxBytes = 1020 * 1024 * 1024;

export interface WalSource {
  readonly segmentBytes: number;
  /** `length` bytes at `lsn`, or fewer at the end of the WAL. A call never crosses a page boundary. */
  read(lsn: Lsn, length: number): Buffer;
}

export interface WalRecord {
  readonly lsn: Lsn;
  /** Where the next record may begin. */
  readonly end: Lsn;
  readonly xid: number;
  readonly resourceManager: number;
  readonly info: number;
  /** The whole record, header included. */
  readonly bytes: Buffer;
  /** PostgreSQL's major version, as stated in the page. */
  readonly major: number;
}

/**
 * The first position at or after `lsn` where a record may begin: after the page header and the rest of a record from the page
 * before.
 */
export function findFirstRecord(source: WalSource, lsn: Lsn): Lsn | null {
  const page = lsn - (lsn % pageBytes);
  const header = readPageHeader(source, page);
  if (header === null) return null;
  if (page + header.bytes < lsn) return lsn;
  if (header.continuedBytes === 0) return page + header.bytes;
  return skipContinued(source, page, header);
}

function skipContinued(source: WalSource, page: Lsn, header: PageHeader): Lsn | null {
  let at = page;
  let current: PageHeader | null = header;
  while (current !== null) {
    const available = pageBytes - current.bytes;
    if (current.continuedBytes <= available) {
      const end = at + current.bytes + align(current.continuedBytes);
      return end % pageBytes === 0 ? findFirstRecord(source, end) : end;
    }
    at += pageBytes;
    current = readPageHeader(source, at);
  }
  return null;
}

/** Reads records from `start`, where one must begin, to the first invalid one. There the WAL ends. */
export function* readRecords(source: WalSource, start: Lsn): Generator<WalRecord> {
  let at: Lsn = start;
  let previous: Lsn | null = null;
  for (;;) {
    const record = readRecord(source, at);
    if (record === null) return;
    // A reused segment file may still hold old records that are intact, but they do not link to the previous record.
    const linked = Number(record.bytes.readBigUInt64LE(8));
    if (previous !== null && linked !== previous) return;
    previous = record.lsn;
    yield record;
    at = record.end;
  }
}

/**
 * Whether there is no complete record between the record boundary `at` and `end`: at most the start of one that extends past
 * `end`.
 */
export function isEndOfWal(source: WalSource, at: Lsn, end: Lsn): boolean {
  const page = at - (at % pageBytes);
  const header = at < end ? readPageHeader(source, page) : null;
  const begin = at === page ? at + (header?.bytes ?? 24) : at;
  if (end <= begin) return true;
  const length = source.read(begin, 4);
  if (header === null || length.length < 4) return false;
  const total = length.readUInt32LE(0);
  const pages = Math.ceil(end / pageBytes) - 1 - Math.floor(begin / pageBytes);
  return (
    recordHeaderBytes <= total && total <= recordMaxBytes && end < begin + total + longHeaderBytes * pages
  );
}

/** Like `isEndOfWal`, but exact: never true for a record that ends at `end`. */
export function isCutOff(source: WalSource, at: Lsn, end: Lsn): boolean {
  const clipped = {
    segmentBytes: source.segmentBytes,
    read: (lsn: Lsn, length: number) =>
      lsn < end ? source.read(lsn, Math.min(length, end - lsn)) : Buffer.alloc(0),
  };
  return isEndOfWal(source, at, end) && readRecord(clipped, at) === null;
}

function readRecord(source: WalSource, start: Lsn): WalRecord | null {
  let at = start;
  const parts: Buffer[] = [];
  let readBytes = 0;
  let total = 0;
  let major = 0;
  for (;;) {
    const inPage = at % pageBytes;
    const page = at - inPage;
    const header = readPageHeader(source, page);
    if (header === null) return null;
    major = header.major;
    if (inPage === 0) {
      // PostgreSQL crashed while writing the previous record, and resumed on this page after recovery.
      if (readBytes > 0 && header.overwrites) return readRecord(source, page);
      // The WAL also ends if a page does not continue the record before it.
      if (readBytes > 0 && (!header.continues || header.continuedBytes !== total - readBytes)) return null;
      at += header.bytes;
      if (readBytes === 0) start = at;
    } else if (inPage < header.bytes) return null;
    const available = page + pageBytes - at;
    const bytesToRead = total === 0 ? available : Math.min(available, total - readBytes);
    const bytes = source.read(at, bytesToRead);
    if (bytes.length === 0) return null;
    if (total === 0) {
      // Records begin at multiples of 8, so the length is never split.
      if (bytes.length < 4) return null;
      total = bytes.readUInt32LE(0);
      if (total < recordHeaderBytes || recordMaxBytes < total) return null;
    }
    const part = bytes.subarray(0, Math.min(bytes.length, total - readBytes));
    parts.push(part);
    readBytes += part.length;
    at += part.length;
    if (readBytes === total) break;
    if (bytes.length < bytesToRead) return null;
  }
  const bytes = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
  if (!isIntact(bytes)) return null;
  const resourceManager = bytes[17] as number;
  const info = bytes[16] as number;
  // After a switch record, the rest of the segment is empty.
  const isSwitch = resourceManager === 0 && (info & 0xf0) === 0x40;
  const end = isSwitch ? Math.ceil(at / source.segmentBytes) * source.segmentBytes : align(at);
  return {
    lsn: start,
    end,
    xid: bytes.readUInt32LE(4),
    info,
    resourceManager,
    bytes,
    major,
  };
}

/** CRC-32C of the data, followed by the header without the checksum itself. */
function isIntact(bytes: Buffer): boolean {
  const sum = crc32c(bytes.subarray(0, 20), crc32c(bytes.subarray(recordHeaderBytes)));
  return sum === bytes.readUInt32LE(20);
}

interface PageHeader {
  readonly bytes: number;
  readonly continues: boolean;
  readonly continuedBytes: number;
  /** The page replaces the missing rest of a partial record (XLP_FIRST_IS_OVERWRITE_CONTRECORD). */
  readonly overwrites: boolean;
  readonly major: number;
}

function readPageHeader(source: WalSource, page: Lsn): PageHeader | null {
  const header = source.read(page, 24);
  if (header.length < 24) return null;
  const major = magics.get(header.readUInt16LE(0));
  // A page of a reused segment still has its old address.
  if (major === undefined || Number(header.readBigUInt64LE(8)) !== page) return null;
  const info = header.readUInt16LE(2);
  return {
    bytes: (info & 0x0002) !== 0 ? 40 : 24,
    continues: (info & 0x0001) !== 0,
    continuedBytes: (info & 0x0001) !== 0 ? header.readUInt32LE(16) : 0,
    overwrites: (info & 0x0008) !== 0,
    major,
  };
}

function align(bytes: number): number {
  return Math.ceil(bytes / 8) * 8;
}

const transactionManager = 1;
const commit = 0x00;
const prepare = 0x10;
const commitPrepared = 0x30;
const abortPrepared = 0x40;

/** PREPARE TRANSACTION and ROLLBACK PREPARED: they are acknowledged like commits. */
export function isTwoPhaseRecord({ resourceManager, info }: WalRecord): boolean {
  return resourceManager === transactionManager && [prepare, abortPrepared].includes(info & 0x70);
}

/** The transaction that this record commits; null for every other record. */
export function readCommit(record: WalRecord): LostTransaction | null {
  if (record.resourceManager !== transactionManager) return null;
  const operation = record.info & 0x70;
  if (operation !== commit && operation !== commitPrepared) return null;
  const data = mainData(record.bytes);
  if (data === null || data.length < 8) return null;
  // Microseconds since 2000-01-01, as TimestampTz.
  const microseconds = data.readBigInt64LE(0);
  const wall = Number(microseconds / 1000n) + Date.UTC(2000, 0, 1);
  const fraction = String(((microseconds % 1_000_000n) + 1_000_000n) % 1_000_000n).padStart(6, "0");
  const prepared = operation === commitPrepared ? preparedXid(data, record) : null;
  return {
    xid: prepared ?? record.xid,
    lsn: formatLsn(record.lsn),
    committedAt: `${new Date(wall).toISOString().slice(0, 19)}.${fraction}Z`,
  };
}

/** A page in a file of a table in a database. */
export interface ChangedPage {
  readonly tablespace: number;
  readonly database: number;
  readonly file: number;
  readonly page: number;
}

const heapManagers = [9, 10];

/** The heap page that this record modifies, from its first block reference (XLogRecordBlockHeader); null if there is none. */
export function readChangedPage({ resourceManager, bytes }: WalRecord): ChangedPage | null {
  if (!heapManagers.includes(resourceManager) || bytes.length < recordHeaderBytes + 20) return null;
  let at = recordHeaderBytes;
  if ((bytes[at] as number) > 32) return null;
  const flags = bytes[at + 1] as number;
  at += 4;
  if (flags & 0x10) {
    const image = bytes[at + 4] as number;
    // The header of a compressed page image with a hole also contains the hole's length.
    at += (image & 0x01) !== 0 && (image & 0x1c) !== 0 ? 7 : 5;
  }
  return {
    tablespace: bytes.readUInt32LE(at),
    database: bytes.readUInt32LE(at + 4),
    file: bytes.readUInt32LE(at + 8),
    page: bytes.readUInt32LE(at + 12),
  };
}

const tablespaceManager = 5;

/** The location of the tablespace that this record creates (xl_tblspc_create_rec); empty for other records. */
export function readNewTablespace(record: WalRecord): readonly string[] {
  if (record.resourceManager !== tablespaceManager || (record.info & 0xf0) !== 0) return [];
  const data = mainData(record.bytes);
  return data === null ? [] : [data.toString("utf8", 4, data.indexOf(0, 4))];
}

const messageManager = 21;

/** Whether this is a logical message that Holdfast wrote to make standbys reply (`commits.ts`). */
export function isHoldfastMessage({ resourceManager, bytes }: WalRecord): boolean {
  return resourceManager === messageManager && bytes.includes("holdfast\0");
}

/** The data of a record without blocks, which follows the headers. All records of the transaction manager are like this. */
export function mainData(bytes: Buffer): Buffer | null {
  let at = recordHeaderBytes;
  while (at < bytes.length) {
    const id = bytes[at] as number;
    if (id === 255) return bytes.subarray(at + 2, at + 2 + (bytes[at + 1] as number));
    if (id === 254) return bytes.subarray(at + 5, at + 5 + bytes.readUInt32LE(at + 1));
    if (id === 253) at += 3;
    else if (id === 252) at += 5;
    else return null;
  }
  return null;
}

/** The commit of a prepared transaction contains its xid after all optional parts (xl_xact_commit in xact.h). */
function preparedXid(data: Buffer, record: WalRecord): number | null {
  if ((record.info & 0x80) === 0) return null;
  const parts = data.readUInt32LE(8);
  let at = 12;
  if (parts & 1) at += 8; // database
  if (parts & 2) at += 4 + 4 * data.readInt32LE(at); // subtransactions
  if (parts & 4) at += 4 + 12 * data.readInt32LE(at); // dropped relations
  if (parts & 256) at += 4 + (record.major < 18 ? 12 : 16) * data.readInt32LE(at); // dropped statistics
  if (parts & 8) at += 4 + 16 * data.readInt32LE(at); // invalidations
  return parts & 16 && at + 4 <= data.length ? data.readUInt32LE(at) : null;
}
