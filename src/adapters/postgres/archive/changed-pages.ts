/** Measures, in a full backup, how much an incremental one would have copied. It needs no WAL summaries, and so no setting. */
import { pageBytes } from "../../../core/archive/incremental.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";

const tarBlockBytes = 512;
/** `pd_pagesize_version` at byte 18 of a page: its size, and layout 4. */
const pageSignature = pageBytes | 4;

/** The bytes of the pages that were last changed before `since`. `piece` begins at a block of a tar archive. */
export function unchangedBytesIn(piece: Buffer, since: Lsn): number {
  let bytes = 0;
  for (let at = 0; at < piece.length - 20;) {
    const isPage = piece.readUInt16LE(at + 18) === pageSignature;
    if (isPage && piece.readUInt32LE(at) * 2 ** 32 + piece.readUInt32LE(at + 4) < since) bytes += pageBytes;
    at += isPage ? pageBytes : tarBlockBytes;
  }
  return bytes;
}
