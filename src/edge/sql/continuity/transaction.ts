/** What the edge knows of a session's current transaction: all that happened since PostgreSQL was last idle. */
import type { Request } from "./request.ts";
import { preservesSequenceValues } from "./sequence-values.ts";
import type { SequenceValues } from "./session-state.ts";
import type { Statement } from "./statement.ts";
import type { Ticket } from "./ticket.ts";

/** Memory for the requests of open transactions, shared by the sessions of one listener. */
export interface JournalBudget {
  freeBytes: number;
}

export const journalMaxBytes = 1024 * 1024;
export const journalsMaxBytes = 64 * 1024 * 1024;
/** Counted for each request: its objects and the digest of its response. */
const requestOverheadBytes = 1024;
/** The limit on response bytes that are hashed for comparison with a replay. Hashing takes about 1 ms per megabyte. */
const comparedMaxBytes = 4 * 1024 * 1024;
const statementsMax = 2000;
const changingTags = ["INSERT ", "UPDATE ", "DELETE ", "MERGE "];

export class Transaction {
  readonly #budget: JournalBudget;
  #journal: Request[] | null = [];
  #journalBytes = 0;
  #deliveredBytes = 0;
  #hasChangedRows = false;
  #hasFinalTicket = false;
  /** Whether a transaction block is open. Otherwise PostgreSQL commits at the next Sync, or at the end of a Query. */
  isInBlock = false;
  /** PostgreSQL has reported that the block has failed. */
  isAborted = false;
  /** A COMMIT or ROLLBACK has completed, and PostgreSQL has not been idle since. */
  hasEnded = false;
  hasCommitted = false;
  /** An error or a rollback has undone a part of the transaction. */
  hasRolledBack = false;
  /** The transaction has already been through a failover. A statement that crashes PostgreSQL must not reach one server after another. */
  isRetry = false;
  /** The client has sent a cancel request for a statement of this transaction. */
  isCancelled = false;
  /** The transaction ID and WAL position by which the next primary can tell whether the commit happened (`ticket.ts`). */
  ticket: Ticket | null = null;
  /** How many writes of this transaction were followed by a ticket query. */
  ticketQueryCount = 0;
  /** The ticket query before its COMMIT was sent, and is not repeated if it fails. */
  hasQueriedBeforeCommit = false;
  /** The highest of read < call < write among the statements since the last ticket query. */
  effectSinceTicketQuery: "read" | "call" | "write" = "read";
  /** The index in `statements` of the first statement after the last ticket query. */
  indexAfterTicketQuery = 0;
  /** The statements that have run, or null if there were too many to record. */
  statements: Statement[] | null = [];
  /** CONTINUITY-7. The sequence values after this transaction's statements, or null if they are unknown. */
  sequences: SequenceValues | "unchanged" | null = "unchanged";
  /** What BEGIN and SET TRANSACTION have set. A later mode overrides an earlier one. */
  modes: readonly string[] = [];
  /** Session settings, which take effect if the transaction commits. */
  settings: (readonly [key: string, command: string])[] = [];

  constructor(budget: JournalBudget) {
    this.#budget = budget;
  }

  /** The requests with a complete response, in order, or null if the transaction cannot be replayed. */
  get journal(): readonly Request[] | null {
    return this.#journal;
  }

  /** The ticket stays valid whatever else the transaction runs. */
  get hasFinalTicket(): boolean {
    return this.#hasFinalTicket;
  }

  get hasChangedRows(): boolean {
    return this.#hasChangedRows;
  }

  /** Whether the transaction has at most prepared and described statements, which a rollback does not undo. */
  get hasOnlyPrepared(): boolean {
    return (
      this.#journal?.every(({ messages }) => messages.every(({ type }) => "PDCH".includes(type))) === true
    );
  }

  record(request: Request): void {
    if (this.#journal === null) return;
    const bytes = request.text.length + requestOverheadBytes;
    const fits = this.#journalBytes + bytes <= journalMaxBytes && bytes <= this.#budget.freeBytes;
    if (!fits || !request.isRepeatable) return this.dropJournal();
    this.#journal.push(request);
    this.#journalBytes += bytes;
    this.#budget.freeBytes -= bytes;
  }

  delivered(request: Request, text: string): void {
    this.#deliveredBytes += text.length;
    if (this.#journal !== null && this.#deliveredBytes > comparedMaxBytes) this.dropJournal();
    if (this.#journal === null) request.delivered.count(text);
    else request.delivered.add(text);
  }

  dropJournal(): void {
    this.#journal = null;
    this.#budget.freeBytes += this.#journalBytes;
    this.#journalBytes = 0;
  }

  /** Records a statement that PostgreSQL has begun to execute. */
  recordStatement(statement: Statement): void {
    const { kind } = statement;
    if (this.statements?.length === statementsMax) this.statements = null;
    this.statements?.push(statement);
    if (this.ticket !== null && !this.#hasFinalTicket && kind !== "commit") {
      this.ticket = null;
      this.effectSinceTicketQuery = "write";
    }
    if (!preservesSequenceValues(statement)) this.sequences = null;
    if (kind === "write" || kind === "utility" || this.statements === null)
      this.effectSinceTicketQuery = "write";
    else if (kind === "call" && this.effectSinceTicketQuery === "read") this.effectSinceTicketQuery = "call";
  }

  /** `tag`: the CommandComplete message of one of its statements. */
  completed(tag: string): void {
    this.#hasChangedRows ||=
      changingTags.some((command) => tag.startsWith(command, 5)) && !tag.endsWith(" 0\0");
  }

  /** The ticket query has completed. Without a ticket, nothing was written so far. */
  recordTicket(ticket: Ticket | null): void {
    this.ticket = ticket;
    this.#hasFinalTicket = ticket !== null && this.#hasChangedRows;
    this.effectSinceTicketQuery = "read";
    this.indexAfterTicketQuery = this.statements?.length ?? 0;
  }
}
