/**
 * The statements that the edge sends around a write to get its commit ticket, which shows after a failover whether it committed
 * (`ticket-exchange.ts`).
 */
import { sequenceValueQueries } from "./sequence-values.ts";
import { firstTicketQuery, ticketQuery } from "./ticket.ts";
import { encodeMessage, internalStatement, sync } from "./wire.ts";

/** The same statements in both protocols, each with one ReadyForQuery. A Query is cheaper, but removes the client's unnamed statement. */
export interface Batch {
  readonly simple: string;
  readonly extended: string;
}

/**
 * How long PostgreSQL waits for the edge's COMMIT. With a lower value, a few lost packets between regions
 * would terminate sessions (CONTINUITY-13).
 */
const commitWithinMs = 1800;

const idleTimeout = `set local idle_in_transaction_session_timeout = ${commitWithinMs}`;
const savepoint = "savepoint holdfast_ticket";
const release = "release holdfast_ticket";
const undo = "rollback to holdfast_ticket";

function batch(...statements: readonly string[]): Batch {
  return {
    simple: encodeMessage("Q", `${statements.join("; ")}\0`),
    extended: internalStatement(...statements).join("") + sync,
  };
}

function batchesByMode(ticket: string, ...values: readonly string[]) {
  const autocommit = [idleTimeout, savepoint, ticket, ...values];
  return {
    // A BEGIN precedes a simple query. If that fails, PostgreSQL skips all messages up to a Sync.
    autocommit: { simple: batch(...autocommit).extended, extended: batch("begin", ...autocommit).extended },
    "in-block": batch(savepoint, ticket, release),
    "before-commit": batch(savepoint, ticket, ...values, release),
  };
}

/** Builds the batches, keyed by the sequence values that they record. */
function batchesBySequenceUse(ticket: string) {
  return {
    none: batchesByMode(ticket),
    lastval: batchesByMode(ticket, sequenceValueQueries.lastval),
    currval: batchesByMode(ticket, sequenceValueQueries.currval),
  };
}

export const firstTicketBatches = batchesBySequenceUse(firstTicketQuery);
export const laterTicketBatches = batchesBySequenceUse(ticketQuery);

export const closingBatches = {
  commit: batch("commit"),
  rollback: batch("rollback"),
  undo: batch(undo, release),
  undoAndCommit: batch(undo, "commit"),
};
