/**
 * One exchange in which the edge queries a transaction for its commit ticket (`ticket.ts`) and its sequence values. No other
 * request is sent meanwhile.
 *
 * - CONTINUITY-1. If the primary's host can fail without this edge, the edge wraps an autocommit write in a transaction block, and commits
 *   only after the ticket has arrived. A write that is sent to a lost host then provably has not committed.
 * - CONTINUITY-16. Otherwise the write, the ticket query and the commit are pipelined, and a session that is lost before its ticket has
 *   arrived is closed. Either way, the client receives the response after the commit.
 * - CONTINUITY-2. In a client's transaction block, the ticket query follows the first write. If that returns no ticket that stays valid until
 *   the commit, another ticket query precedes the COMMIT.
 * - CONTINUITY-12. The ticket query runs in a savepoint. If it fails, as for a revoked function, it is rolled back and the transaction
 *   continues.
 * - CONTINUITY-13. PostgreSQL terminates the session if the edge's COMMIT does not arrive in time, so a stalled edge keeps no locks.
 *   The edge then recovers the session as after a failover.
 */
import type { Execution } from "./execution.ts";
import type { MessagePurpose } from "./in-flight-messages.ts";
import type { Request } from "./request.ts";
import { addSequenceValue } from "./sequence-values.ts";
import { type Ticket, ticketIn } from "./ticket.ts";
import { type Batch, closingBatches, firstTicketBatches, laterTicketBatches } from "./ticket-queries.ts";

export type TicketMode = "autocommit" | "in-block" | "before-commit";

/** The limit for a withheld response. A longer one is forwarded before the commit, except for its CommandComplete and ReadyForQuery. */
const withheldMaxBytes = 64 * 1024;

export class TicketExchange {
  readonly mode: TicketMode;
  /** The client's write request, or null if the ticket query precedes a COMMIT that is still queued. */
  readonly request: Request | null;
  readonly isSimple: boolean;
  /** How many statements of the transaction had run before. */
  readonly statementsBefore: number;
  /** The part of the response that the client has not received, without `commandComplete`. */
  withheld = "";
  /** The CommandComplete at the end of the response so far. */
  commandComplete = "";
  isCommitSent: boolean;
  /** CONTINUITY-16. A message before the write has failed, so PostgreSQL skips the write, and it must be sent again. */
  isSkipped = false;
  readonly #isPipelined: boolean;
  /** CONTINUITY-13. PostgreSQL has terminated the session because the edge's COMMIT was late. */
  hasCommitTimedOut = false;
  /** The part of the ticket query that the role may not run. */
  denied: "ticket" | "sequences" | null = null;
  readonly #execution: Execution;
  /** What PostgreSQL is executing inside the savepoint, or null if there is no savepoint. */
  #running: "ticket" | "sequences" | null = null;
  #ticket: Ticket | null = null;
  #sequenceValues: Map<string, string> | undefined;
  #isStreaming = false;
  #needsUndo = false;
  #hasFailed = false;

  constructor(mode: TicketMode, request: Request | null, execution: Execution, isPipelined = false) {
    this.isCommitSent = this.#isPipelined = isPipelined;
    this.mode = mode;
    this.request = request;
    this.isSimple = request?.messages[0]?.type === "Q";
    this.statementsBefore = execution.transaction.statements?.length ?? 0;
    this.#execution = execution;
  }

  ticketQuery(values: keyof typeof firstTicketBatches): string {
    const batches = this.#execution.timeline === null ? firstTicketBatches : laterTicketBatches;
    return this.#textOf(batches[values][this.mode]);
  }

  /** Buffers a part of the response, and returns the bytes to forward now. `isCommandComplete` is true for a CommandComplete. */
  withhold(text: string, isCommandComplete: boolean): string {
    if (isCommandComplete && this.mode !== "autocommit" && !this.isSimple) return text;
    this.withheld += isCommandComplete ? this.commandComplete : this.commandComplete + text;
    this.commandComplete = isCommandComplete ? text : "";
    if (this.mode === "autocommit") {
      this.#isStreaming ||= withheldMaxBytes < this.withheld.length;
      if (!this.#isStreaming) return "";
      this.#execution.transaction.dropJournal();
    }
    const { withheld } = this;
    this.withheld = "";
    return withheld;
  }

  /** A client may take longer to read a long response than CONTINUITY-13 allows, so its commit does not wait for the ticket. */
  takeStreamingCommit(): string | null {
    if (!this.#isStreaming || this.isCommitSent || this.#hasFailed) return null;
    this.isCommitSent = true;
    return this.#textOf(closingBatches.undoAndCommit);
  }

  /** Handles a message of the response to the ticket query. */
  receiveTicketResponse(type: string, text: string): void {
    if (type === "D") this.#ticket = ticketIn(text, this.#execution.timeline);
    if (type !== "C") return;
    if (text.startsWith("SAVEPOINT", 5)) this.#running = "ticket";
    else if (text.startsWith("SELECT", 5)) {
      this.#execution.transaction.recordTicket(this.#ticket);
      this.#execution.timeline ??= this.#ticket?.timeline ?? null;
      if (!this.#isPipelined) this.#running = "sequences";
    } else if (text.startsWith("DO", 5))
      this.#execution.transaction.sequences = {
        values: this.#sequenceValues ?? new Map(),
        isInherited: false,
      };
  }

  /** CONTINUITY-7. Records the sequence value in a NoticeResponse. Returns false if the notice has none. */
  recordSequenceValue(notice: string): boolean {
    this.#sequenceValues ??= new Map();
    return addSequenceValue(this.#sequenceValues, notice);
  }

  /** CONTINUITY-12. Returns true if the client does not get this error, because it can be undone or only follows from an earlier one. */
  suppressesError(error: string, source: MessagePurpose): boolean {
    if (this.#hasFailed) return true;
    // Class 42: the role lacks a privilege. 26000: a function or a pooler has removed the prepared statement.
    if (source === "ticket-setup" && /\0C(?:42|26000)/.test(error)) {
      if (error.includes("\0C42")) this.denied = "ticket";
      this.isSkipped = true;
      return true;
    }
    if (source === "ticket-query" && this.#running !== null) {
      this.#needsUndo = true;
      // Class 42: the role lacks a privilege, or the database lacks PL/pgSQL.
      if (error.includes("\0C42")) this.denied = this.#running;
      return true;
    }
    this.#hasFailed = true;
    // A simple query whose commit fails has no CommandComplete.
    if (this.isSimple && source !== "client") this.commandComplete = "";
    return false;
  }

  /**
   * Handles the transaction status after PostgreSQL has responded to everything. Returns the messages to send next, or null
   * if the exchange is complete.
   */
  next(status: string): string | null {
    const needsUndo = this.#needsUndo;
    this.#needsUndo = false;
    if (this.mode !== "autocommit") return needsUndo ? this.#textOf(closingBatches.undo) : null;
    if (status === "I") return null;
    if (this.#hasFailed) return this.#textOf(closingBatches.rollback);
    this.isCommitSent = true;
    return this.#textOf(needsUndo ? closingBatches.undoAndCommit : closingBatches.commit);
  }

  /** CONTINUITY-13. Returns true if this fatal error says that PostgreSQL has rolled the edge's block back before it read the commit. */
  detectCommitTimeout(error: string): boolean {
    if (this.mode !== "autocommit" || this.#isPipelined || !error.includes("\0C25P03\0")) return false;
    this.hasCommitTimedOut = true;
    this.isCommitSent = false;
    return true;
  }

  #textOf(batch: Batch): string {
    return this.isSimple ? batch.simple : batch.extended;
  }
}
