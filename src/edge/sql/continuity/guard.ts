/**
 * One exchange in which the edge queries ("probes") a transaction for its commit ticket (`ticket.ts`) and its sequence values. No other
 * request is sent meanwhile.
 *
 * - CONTINUITY-1. The edge wraps an autocommit write in a transaction block. It commits only after the ticket has arrived, and the
 *   client receives the response after the commit.
 * - CONTINUITY-2. In a client's transaction block, the probe follows the first write. If that returns no ticket that stays valid until
 *   the commit, another probe precedes the COMMIT.
 * - CONTINUITY-12. The probe runs in a savepoint. If it fails, as for a revoked function, it is rolled back and the transaction
 *   continues.
 * - CONTINUITY-13. PostgreSQL terminates the session if the edge's COMMIT does not arrive in time, so a stalled edge keeps no locks.
 *   The edge then recovers the session as after a failover.
 */
import type { Execution } from "./execution.ts";
import { type Batch, endings, firstProbes, laterProbes } from "./guard-queries.ts";
import type { Request } from "./request.ts";
import { addValue } from "./sequence-values.ts";
import type { Role } from "./steps.ts";
import { type Ticket, ticketIn } from "./ticket.ts";

export type GuardMode = "autocommit" | "in-block" | "before-commit";

/** The limit for a withheld response. A longer one is forwarded before the commit, except for its CommandComplete and ReadyForQuery. */
const heldMaxBytes = 64 * 1024;

export class Guard {
  readonly mode: GuardMode;
  /** The guarded request, or null if the probe precedes a COMMIT that is still queued. */
  readonly request: Request | null;
  readonly isSimple: boolean;
  /** How many statements of the transaction had run before. */
  readonly statementsBefore: number;
  /** The part of the response that the client has not received, without `tag`. */
  held = "";
  /** The CommandComplete at the end of the response so far. */
  tag = "";
  isCommitSent = false;
  /** CONTINUITY-13. */
  hasExpired = false;
  /** The part of the probe that the role may not run. */
  denied: "ticket" | "sequences" | null = null;
  readonly #execution: Execution;
  /** What PostgreSQL is executing inside the savepoint, or null if there is no savepoint. */
  #running: "ticket" | "sequences" | null = null;
  #ticket: Ticket | null = null;
  #values: Map<string, string> | undefined;
  #isStreaming = false;
  #needsUndo = false;
  #hasFailed = false;

  constructor(mode: GuardMode, request: Request | null, execution: Execution) {
    this.mode = mode;
    this.request = request;
    this.isSimple = request?.messages[0]?.type === "Q";
    this.statementsBefore = execution.transaction.statements?.length ?? 0;
    this.#execution = execution;
  }

  probe(values: keyof typeof firstProbes): string {
    const probes = this.#execution.timeline === null ? firstProbes : laterProbes;
    return this.#textOf(probes[values][this.mode]);
  }

  /** Buffers a part of the response, and returns the bytes to forward now. `isTag` is true for a CommandComplete. */
  hold(text: string, isTag: boolean): string {
    if (isTag && this.mode !== "autocommit" && !this.isSimple) return text;
    this.held += isTag ? this.tag : this.tag + text;
    this.tag = isTag ? text : "";
    if (this.mode === "autocommit") {
      this.#isStreaming ||= heldMaxBytes < this.held.length;
      if (!this.#isStreaming) return "";
      this.#execution.transaction.dropJournal();
    }
    const { held } = this;
    this.held = "";
    return held;
  }

  /** A client may take longer to read a long response than CONTINUITY-13 allows, so its commit does not wait for the ticket. */
  takeEarlyCommit(): string | null {
    if (!this.#isStreaming || this.isCommitSent || this.#hasFailed) return null;
    this.isCommitSent = true;
    return this.#textOf(endings.undoAndCommit);
  }

  /** Handles a message of the response to the probe. */
  probed(type: string, text: string): void {
    if (type === "D") this.#ticket = ticketIn(text, this.#execution.timeline);
    if (type !== "C") return;
    if (text.startsWith("SAVEPOINT", 5)) this.#running = "ticket";
    else if (text.startsWith("SELECT", 5)) {
      this.#execution.transaction.recordTicket(this.#ticket);
      this.#execution.timeline ??= this.#ticket?.timeline ?? null;
      this.#running = "sequences";
    } else if (text.startsWith("DO", 5))
      this.#execution.transaction.sequences = { values: this.#values ?? new Map(), isInherited: false };
  }

  /** CONTINUITY-7. Records the sequence value in a NoticeResponse. Returns false if the notice has none. */
  recordValue(notice: string): boolean {
    this.#values ??= new Map();
    return addValue(this.#values, notice);
  }

  /** CONTINUITY-12. Returns true if the client does not get this error, because it can be undone or only follows from an earlier one. */
  suppressesError(error: string, source: Role): boolean {
    if (this.#hasFailed) return true;
    if (source === "probe" && this.#running !== null) {
      this.#needsUndo = true;
      // Class 42: the role lacks a privilege, or the database lacks PL/pgSQL.
      if (error.includes("\0C42")) this.denied = this.#running;
      return true;
    }
    this.#hasFailed = true;
    // A simple query whose commit fails has no CommandComplete.
    if (this.isSimple && source !== "client") this.tag = "";
    return false;
  }

  /**
   * Handles the transaction status after PostgreSQL has responded to everything. Returns the messages to send next, or null
   * if the exchange is complete.
   */
  next(status: string): string | null {
    const needsUndo = this.#needsUndo;
    this.#needsUndo = false;
    if (this.mode !== "autocommit") return needsUndo ? this.#textOf(endings.undo) : null;
    if (status === "I") return null;
    if (this.#hasFailed) return this.#textOf(endings.rollback);
    this.isCommitSent = true;
    return this.#textOf(needsUndo ? endings.undoAndCommit : endings.commit);
  }

  /** CONTINUITY-13. Returns true if this fatal error says that PostgreSQL has rolled the edge's block back before it read the commit. */
  expires(error: string): boolean {
    if (this.mode !== "autocommit" || !error.includes("\0C25P03\0")) return false;
    this.hasExpired = true;
    this.isCommitSent = false;
    return true;
  }

  #textOf(batch: Batch): string {
    return this.isSimple ? batch.simple : batch.extended;
  }
}
