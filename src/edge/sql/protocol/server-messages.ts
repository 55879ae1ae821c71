/**
 * Scans PostgreSQL's responses for messages that the gate must not forward as they are, and for signs of a commit. Errors and notices are
 * recognized by SQLSTATE and routine, because their texts follow `lc_messages`.
 */

import type { BorrowedBytes } from "../../clients/shared-read-buffer.ts";
import { code, type MessageObserver, MessageSplitter, typeSet } from "./message-splitter.ts";
import { staleStatementMarker } from "./stale-statement.ts";

/** What one chunk contains. A position is where an error begins in the chunk, and is negative if it began in an earlier one. */
export interface ScanResult {
  /** A commit's wait for standbys was cancelled. A success follows, and the next failover may lose that commit. */
  hasUnconfirmedCommit: boolean;
  /** A statement failed with `query_canceled`. */
  hasCancelledStatement: boolean;
  /** The chunk has a COMMIT tag, or a ReadyForQuery outside a transaction block. */
  endsTransaction: boolean;
  /** A command that may have changed data has completed. Unlike a write tag, a plain COMMIT does not count. */
  hasChangeTag: boolean;
  readyCount: number;
  /** The position of the first error that says that `currval` or `lastval` has no value. */
  sequenceErrorOffset: number | null;
  /** The positions of the errors from placeholders for stale prepared statements. */
  staleErrorOffsets: number[] | null;
}

const [notice, error, ready, complete, functionResult, copyOut, idle] = [..."NEZCVHI"].map(code);
/** PostgreSQL may send these at any time. */
const isAsynchronous = typeSet("NAS");
/** The first letters of SELECT, SET, SHOW, BEGIN, FETCH, LISTEN and PREPARE. */
const beginsReadTag = typeSet("SBFLP");
const tagWord = (tag: string): number => Buffer.from(tag).readUInt32BE();
const commitTag = tagWord("COMMIT");
const otherReadTags = ["RESET", "RELEASE", "ROLLBACK", "DISCARD", "DEALLOCATE", "CLOSE", "UNLISTEN"].map(
  tagWord,
);
/** These commands change data only if their text or a function does. */
const queryTags = ["DECLARE", "MOVE", "EXPLAIN"].map(tagWord);
const plainCommitLength = "COMMIT\0".length;

/** Whether the body of a NoticeResponse reports a cancelled wait for synchronous replication. */
export function isSyncRepWaitCancelled(body: BorrowedBytes): boolean {
  return hasField(body, "RSyncRepWaitForLSN");
}

function hasField(body: BorrowedBytes, field: string): boolean {
  return body.includes(`\0${field}\0`, 0, "latin1");
}

export class ServerMessageScanner implements MessageObserver {
  readonly types = typeSet("NECZ");
  readonly #splitter = new MessageSplitter((type) => this.#begin(type), this);
  #result = emptyResult();
  #isIdle = false;
  #hasWriteTag = false;
  /** The running command is a COPY to the client, which has the same tag as one from it. */
  #isCopyOut = false;

  /** PostgreSQL waits for the client, outside a transaction block. */
  get isIdle(): boolean {
    return this.#isIdle && this.#splitter.isBetweenMessages;
  }

  /** Whether a command other than a read has completed since the last `takeWriteTag`. */
  get hasWriteTag(): boolean {
    return this.#hasWriteTag;
  }

  takeWriteTag(): boolean {
    const hasWriteTag = this.#hasWriteTag;
    this.#hasWriteTag = false;
    return hasWriteTag;
  }

  /** Must be called with each chunk before it is forwarded. */
  scan(chunk: Buffer): Readonly<ScanResult> {
    this.#result = emptyResult();
    this.#splitter.feed(chunk);
    return this.#result;
  }

  #begin(type: number): void {
    if (isAsynchronous[type] === 0) this.#isIdle = false;
    if (type === copyOut || type === error) this.#isCopyOut = type === copyOut;
    if (type !== functionResult) return;
    this.#hasWriteTag = true;
    this.#result.hasChangeTag = true;
  }

  message(type: number, bytes: BorrowedBytes, from: number, to: number): void {
    const result = this.#result;
    if (type === ready) {
      result.readyCount++;
      this.#isIdle = bytes[from] === idle;
      result.endsTransaction ||= this.#isIdle;
    } else if (type === complete && beginsReadTag[bytes[from] ?? 0] === 0) {
      const tag = from + 4 <= to ? bytes.readUInt32BE(from) : 0;
      const isWriteTag = !otherReadTags.includes(tag);
      const isPlainCommit = tag === commitTag && to - from === plainCommitLength;
      this.#hasWriteTag ||= isWriteTag;
      result.hasChangeTag ||= isWriteTag && !isPlainCommit && !this.#isCopyOut && !queryTags.includes(tag);
      this.#isCopyOut = false;
      result.endsTransaction ||= tag === commitTag;
    } else if (type === notice)
      result.hasUnconfirmedCommit ||= isSyncRepWaitCancelled(bytes.subarray(from, to));
    else if (type === error) this.#error(bytes.subarray(from, to));
  }

  #error(body: BorrowedBytes): void {
    const result = this.#result;
    if (hasField(body, "C57014")) result.hasCancelledStatement = true;
    else if (hasField(body, "C55000") && (hasField(body, "Rcurrval_oid") || hasField(body, "Rlastval")))
      result.sequenceErrorOffset ??= this.#splitter.beganAt;
    else if (hasField(body, "C22P02") && body.includes(staleStatementMarker))
      result.staleErrorOffsets = [...(result.staleErrorOffsets ?? []), this.#splitter.beganAt];
  }
}

function emptyResult(): ScanResult {
  return {
    hasUnconfirmedCommit: false,
    hasCancelledStatement: false,
    endsTransaction: false,
    hasChangeTag: false,
    readyCount: 0,
    sequenceErrorOffset: null,
    staleErrorOffsets: null,
  };
}
