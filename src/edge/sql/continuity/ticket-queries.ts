/**
 * The statements that the edge sends around a write to get its commit ticket, which shows after a failover whether it committed
 * (`ticket-exchange.ts`).
 */
import { internalName } from "../protocol/message-splitter.ts";
import { clientMessage } from "./client-message.ts";
import { sequenceValueQueries } from "./sequence-values.ts";
import { firstTicketQuery, ticketQuery } from "./ticket.ts";
import {
  bind,
  closeStatement,
  encodeMessage,
  execute,
  flush,
  internalStatement,
  parse,
  sync,
} from "./wire.ts";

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

/** A statement that stays prepared in the session. Its portal has the same name. */
function prepared(name: string, sql: string) {
  return {
    name,
    close: clientMessage(closeStatement(name)),
    parse: clientMessage(parse(name, sql)),
    bind: clientMessage(bind(name, name)),
    execute: clientMessage(execute(name)),
    closePortal: clientMessage(encodeMessage("C", `P${name}\0`)),
  };
}

const privilegeCheck = prepared(`${internalName}.ticket`, firstTicketQuery);
const begin = prepared(`${internalName}.begin`, "begin");
const checkPrivileges = [privilegeCheck.bind, privilegeCheck.closePortal];
const sendTicket = internalStatement(firstTicketQuery).join("") + flush;

/**
 * The messages around a pipelined write (CONTINUITY-16). A Bind checks privileges, so one comes before the write, and its failure
 * only makes PostgreSQL skip that. What follows the write is parsed anew, because a function may close portals and deallocate statements.
 * The Flush sends the ticket before the commit begins. Outside a block, a simple query would commit first.
 */
export const pipelines = {
  extended: { statements: [privilegeCheck], before: checkPrivileges, after: sendTicket + sync },
  simple: {
    statements: [privilegeCheck, begin],
    before: [...checkPrivileges, begin.bind, begin.execute, begin.closePortal],
    after: sendTicket + closingBatches.commit.extended,
  },
};
