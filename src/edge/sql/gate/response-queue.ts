/**
 * PostgreSQL's responses on their way to a client. Each chunk is checked once before it may be forwarded.
 *
 * - A commit whose wait for standbys was cancelled is never acknowledged: its session is reset (`commit-proof.ts`).
 * - SESSION-9. A session that replaces another one lacks its values of `currval` and `lastval`. If the client requests one that its edge
 *   has not recorded (CONTINUITY-7), the session is closed. PostgreSQL's own error would claim that there never was a value.
 * - SESSION-11. The placeholder for a stale prepared statement fails once. If the client runs it again, the session is closed, because its
 *   driver may never prepare the statement again.
 */

import { type ScanResult, ServerMessageScanner } from "../protocol/server-messages.ts";
import { withStaleErrors } from "../protocol/stale-statement.ts";
import { sequenceValueLost, statementStaysStale } from "../session-end.ts";
import type { CommitProof } from "./commit-proof.ts";
import type { StatementHistory } from "./statement-history.ts";

export interface RespondingSession {
  readonly history: StatementHistory;
  /** The commit proof, or null if the session has not started, or is on a standby. */
  readonly proof: CommitProof | null;
  /** Whether this session replaces one at another member. */
  readonly hasMoved: boolean;
  /** Whether the session's login is complete, and its requests are the client's own. */
  readonly isActive: boolean;
  /** Whether the gate could send a query of its own after `readyCount` more ReadyForQuery messages. */
  canQueryAfter(readyCount: number): boolean;
  catalogChanged(): void;
  /** Closes the connection to PostgreSQL. The client still gets the queued responses. */
  disconnectServer(): void;
  destroy(): void;
}

export class ResponseQueue {
  readonly #session: RespondingSession;
  readonly #scanner = new ServerMessageScanner();
  #chunks: Buffer[] = [];
  #isFirstChecked = false;
  /** Whether the current transaction has changed data. */
  #hasChanged = false;
  #firstChunk: "read" | "change" | "end-without-change" = "read";
  #staleErrors: Set<string> | undefined;

  constructor(session: RespondingSession) {
    this.#session = session;
  }

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  /** GATE-6. Whether the chunk that `peek` has returned may acknowledge a write. */
  get mayAcknowledgeWrite(): boolean {
    if (this.#firstChunk !== "end-without-change") return this.#firstChunk === "change";
    return this.#session.proof?.mayHaveWritten === true;
  }

  /** The queued chunks, bypassing the check. Use this only for the notifications of an idle session. */
  get unchecked(): readonly Buffer[] {
    return this.#chunks;
  }

  add(chunk: Buffer): void {
    this.#chunks.push(chunk);
  }

  /** Returns the first chunk, or null if there is none, or its check has closed the session or begun a commit proof. */
  peek(): Buffer | null {
    const chunk = this.#chunks[0];
    if (chunk === undefined || this.#isFirstChecked) return chunk ?? null;
    this.#isFirstChecked = true;
    return this.#check(chunk) ? (this.#chunks[0] ?? null) : null;
  }

  removeFirst(): void {
    this.#chunks.shift();
    this.#isFirstChecked = false;
  }

  clear(): void {
    this.#chunks = [];
    this.#isFirstChecked = false;
  }

  #check(chunk: Buffer): boolean {
    const session = this.#session;
    const found = this.#scanner.scan(chunk);
    if (found.hasUnconfirmedCommit) return this.#reject();
    this.#classify(found);
    if (session.hasMoved && found.sequenceErrorOffset !== null)
      return this.#closeAt(chunk, found.sequenceErrorOffset, sequenceValueLost);
    if (session.hasMoved && found.staleErrorOffsets !== null) {
      const [first = -1] = found.staleErrorOffsets;
      if (this.#isRepeatedError(chunk, first)) return this.#closeAt(chunk, first, statementStaysStale);
      this.#chunks[0] = withStaleErrors(chunk, found.staleErrorOffsets);
    }
    if (found.hasCancelledStatement) session.proof?.statementCancelled();
    return !found.endsTransaction || !session.isActive || this.#checkTransactionEnd(found);
  }

  #classify({ hasChangeTag, endsTransaction }: ScanResult): void {
    const isEnd = endsTransaction && this.#session.isActive;
    if (hasChangeTag || (isEnd && this.#hasChanged)) this.#firstChunk = "change";
    else this.#firstChunk = isEnd ? "end-without-change" : "read";
    this.#hasChanged = (this.#hasChanged || hasChangeTag) && !this.#scanner.isIdle;
  }

  #checkTransactionEnd({ readyCount }: ScanResult): boolean {
    const session = this.#session;
    const { history, proof } = session;
    if (history.hasChangedCatalog) session.catalogChanged();
    if (!this.#scanner.isIdle || !session.canQueryAfter(readyCount))
      return proof?.mayForwardWhileBusy(this.#scanner.hasWriteTag) ?? true;
    history.hasChangedCatalog = false;
    return proof?.mayForward(this.#scanner.takeWriteTag()) ?? true;
  }

  /** SESSION-11. Records the error of a placeholder at `at`, and returns whether the client has received it before. */
  #isRepeatedError(chunk: Buffer, at: number): boolean {
    if (at < 0) return false;
    const error = chunk.toString("latin1", at, at + 1 + chunk.readUInt32BE(at + 1));
    this.#staleErrors ??= new Set();
    const isRepeated = this.#staleErrors.has(error);
    this.#staleErrors.add(error);
    return isRepeated;
  }

  /** Replaces the error at `at` by a fatal one, unless the client already has its beginning. */
  #closeAt(chunk: Buffer, at: number, error: Buffer): boolean {
    if (at < 0) return this.#reject();
    this.#chunks = [Buffer.concat([chunk.subarray(0, at), error])];
    this.#session.disconnectServer();
    return true;
  }

  #reject(): false {
    this.#session.destroy();
    return false;
  }
}
