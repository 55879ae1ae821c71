/** Finds the end of the last complete WAL record that a standby has received. */

import { join } from "node:path";
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { positionOf, type StandbyRow } from "../server/checks/standby-status.ts";
import { openWalSource, readLocalHistory } from "./local-timeline.ts";
import { readSegment, segmentSize } from "./wal-files.ts";
import { findFirstRecord, isCutOff, readRecords } from "./wal-reader.ts";

const pageBytes = 8192;

/** A killed primary may leave its standbys with a partial last record. They do not replay it, and the next primary overwrites it. */
export function endOfRecords(dataDir: string, row: StandbyRow): Lsn {
  const replayed = parseLsn(row.replayed);
  const received = positionOf(row);
  const wal = openWalSource(join(dataDir, "pg_wal"), readLocalHistory(dataDir, received));
  // Replay may be far behind, and a record many pages long.
  for (let span = 8 * pageBytes; ; span *= 8) {
    const page = received - (received % pageBytes) - span;
    const first = page <= replayed ? replayed : findFirstRecord(wal, page);
    if (first === null || received < first) continue;
    let end = first;
    for (const record of readRecords(wal, first)) {
      // A recycled segment file contains old records after the newest one.
      if (received < record.end) break;
      end = record.end;
    }
    return end;
  }
}

/** Whether the WAL between `replayed` and `end` is only the start of a record, which cannot be replayed. False if it is unreadable. */
export function isPartialRecord(dataDir: string, replayed: Lsn, end: Lsn): boolean {
  const walDir = join(dataDir, "pg_wal");
  try {
    const segmentBytes = segmentSize(walDir);
    const { timeline = 1 } = readLocalHistory(dataDir, end).findLast(({ begin }) => begin <= replayed) ?? {};
    const read = (lsn: Lsn, length: number) => readSegment(walDir, timeline, lsn, length, segmentBytes);
    return isCutOff({ segmentBytes, read }, replayed, end);
  } catch {
    return false;
  }
}
