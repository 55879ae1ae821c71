/**
 * The errors that an edge or gate sends to a PostgreSQL client, and how an edge recognizes the loss of a session.
 *
 * A reset leaves the outcome of a statement unknown. Where the outcome is known, the client gets an ErrorResponse and an orderly close.
 * PostgreSQL itself uses SQLSTATE 57P03 (cannot_connect_now) while it cannot serve: pools drop the connection, and a retry is safe.
 */

import type { Socket } from "node:net";
import type { SpanMs } from "../../core/model/time.ts";
import { errorIn } from "../../host/postgres-messages.ts";
import { reset } from "../clients/reset.ts";
import { type BorrowedBytes, concatBytes, copyIfShared } from "../clients/shared-read-buffer.ts";
import { startupMaxBytes } from "./protocol/startup-packet.ts";
import { stateReportType } from "./state-report.ts";

/** For this long, input is read and discarded after a close. Unread input would turn the close into a reset. */
export const lingerMs: SpanMs = 1000;

export const notExecuted = fatal(
  "the primary is changing and this connection ends: a statement without an answer was not executed",
  "Connect again and repeat the statement.",
);
export const rolledBack = fatal(
  "the primary is changing and this connection ends: the open transaction is rolled back",
  "Connect again and repeat the transaction.",
);
export const sessionNotStarted = fatal(
  "the primary is changing: this session was not started",
  "Connect again in a moment.",
);
/** SESSIONMOVE-4. PostgreSQL's response to a cancelled statement, with its ReadyForQuery. */
export const cancelled = Buffer.concat([
  error("ERROR", "canceling statement due to user request", "It was waiting for the next primary.", "57014"),
  Buffer.from("Z\0\0\0\x05I"),
]);
/** CONTINUITY-6. Applications already retry a transaction after this SQLSTATE. */
export const serializationFailure = error(
  "ERROR",
  "the primary has changed, and the transaction could not be replayed with the same results: it is rolled back",
  "Retry the transaction. The connection is still usable.",
  "40001",
);
/** CONTINUITY-14. This is only a warning, because the outcome of the request is unknown. */
export const backendExited = error(
  "WARNING",
  "the server process exited unexpectedly during this request",
  "The log of PostgreSQL shows whether it has crashed.",
  "08006",
);
/** SESSION-9. A moved session has called `currval` or `lastval`. */
export const sequenceValueLost = fatal(
  "the primary has changed since this session used the sequence: its last value is not known any more, and this connection ends",
  "Connect again and repeat the transaction.",
);
/** SESSION-10. */
export const unloggedDataLost = fatal(
  "the primary has changed during this session, which has emptied all unlogged tables: the statement may use one, and was not executed",
  "Connect again, and load the unlogged tables again.",
);
/** SIGNAL-2. */
export const outdatedProcessId = fatal(
  "the statement names a process ID from before the primary changed, which may now belong to another session: it was not executed",
  "Send a cancel request instead, or read pg_backend_pid() in the session before its query.",
  "22023",
);
export const startupTooLong = fatal(
  `the startup packet is longer than ${startupMaxBytes} bytes`,
  "Shorten the options or the application name of the connection.",
  "08P01",
);
export const noPrimary = fatal(
  "no primary accepts connections at present: this session was not started",
  "Connect again in a moment; holdfast status shows what is wrong.",
);
export const edgeShuttingDown = fatal(
  "the edge is shutting down: a statement without a response was not executed",
  "Connect again and retry the statement.",
);
export const tooManyConnections = fatal(
  "this edge has reached its connection limit",
  "Close some connections, or connect through another edge.",
  "53300",
);
/** STATEQUERY-2. A read-only client has set an invalid LSN to wait for. */
export const invalidWalPosition = fatal(
  "holdfast.after is not a valid WAL position, so the edge cannot choose a member for this session",
  "Set it to what pg_current_wal_insert_lsn() returned at the primary, such as 0/16B3748.",
  "22023",
);
export const uncheckedWalPosition = fatal(
  "holdfast.after was set in the same transaction or request as this read, so the standby cannot wait for that position",
  "Set it in a request of its own, and outside a transaction: use autocommit, or commit after the SET.",
  "25001",
);
export const statementStaysStale = fatal(
  "a prepared statement is no longer valid, and the client has not prepared it again",
  "Connect again.",
  "0A000",
);
/** This error has PostgreSQL's SQLSTATE for a connection that `pg_hba.conf` rejects. */
export const tlsRequired = fatal(
  "this edge accepts SQL clients over TLS only",
  "Connect with sslmode=require or stricter.",
  "28000",
);

export function fatal(message: string, hint: string, sqlState = "57P03"): Buffer {
  return error("FATAL", message, hint, sqlState);
}

/** Source: PostgreSQL 18, "Error and Notice Message Fields". */
function error(
  severity: "FATAL" | "ERROR" | "WARNING",
  message: string,
  hint: string,
  sqlState: string,
): Buffer {
  const fields = { S: severity, V: severity, C: sqlState, M: message, H: hint };
  const text = Object.entries(fields)
    .map(([type, value]) => `${type}${value}\0`)
    .join("");
  const head = Buffer.from(`${severity === "WARNING" ? "N" : "E"}\0\0\0\0`);
  head.writeUInt32BE(4 + text.length + 1, 1);
  return Buffer.concat([head, Buffer.from(`${text}\0`)]);
}

/**
 * PostgreSQL checks `pg_hba.conf` first, so a misspelt database or role gets an error about a file that Holdfast generates. This appends
 * advice to that error's message, since most drivers show no hint. Any other chunk is returned unchanged.
 */
export function withHbaAdvice(chunk: BorrowedBytes): BorrowedBytes {
  if (chunk[0] !== errorType || chunk.length < 5 || chunk.length !== 1 + chunk.readUInt32BE(1)) return chunk;
  const at = chunk.indexOf("\0C28000\0Mno pg_hba.conf entry for host");
  const end = at < 0 ? -1 : chunk.indexOf(0, at + "\0C28000\0".length);
  if (end < 0) return chunk;
  const longer = concatBytes([chunk.subarray(0, end), advice, chunk.subarray(end)]);
  longer.writeUInt32BE(longer.length - 1, 1);
  return longer;
}

const errorType = "E".charCodeAt(0);
const advice = Buffer.from(
  ": database or role is misspelt, or the topology does not admit them (databases, roles and hba of the DataStore)",
);

/** Whether the chunk is a gate's error that nothing was executed, or PostgreSQL's warning that another process has crashed. */
function isFinalMessage(chunk: BorrowedBytes): boolean {
  if (chunk.equals(notExecuted)) return true;
  if (chunk.length < 5 || !["E", "N"].includes(chunk.toString("latin1", 0, 1))) return false;
  return errorIn(copyIfShared(chunk.subarray(5, 1 + chunk.readUInt32BE(1)))).code === "57P02";
}

/** Where a message begins that ends the session because its PostgreSQL or its gate's lease is gone, or -1 if there is none. */
export function sessionLossOffset(chunk: BorrowedBytes): number {
  // Errors and notices end with a zero byte, and ReadyForQuery does not.
  if (chunk[chunk.length - 1] !== 0) return -1;
  // The gate's error may arrive together with the last response.
  for (const last of [notExecuted, rolledBack, backendExited])
    if (last.length <= chunk.length && chunk.subarray(-last.length).equals(last))
      return chunk.length - last.length;
  return isFinalMessage(chunk) || isPostmasterExit(chunk) ? 0 : -1;
}

/** The postmaster was killed or shut down immediately. `pg_terminate_backend` has the same SQLSTATE, from another routine. */
function isPostmasterExit(chunk: BorrowedBytes): boolean {
  const text = chunk.length < 1024 ? chunk.toString("latin1") : "";
  return /^[EN].*\0C57P01(?=\0).*\0R(?:secure_read|quickdie)\0/s.test(text);
}

/** OLDGATE-1. Whether a chunk from the previous gate is a response, and neither its final message nor a repeated state report. */
export function isResponse(chunk: BorrowedBytes): boolean {
  return chunk[0] !== stateReportType.charCodeAt(0) && !isFinalMessage(chunk);
}

/** Sends the remaining output and closes, or resets the socket after `withinMs`. The caller must not use the socket afterwards. */
export function closeGracefully(socket: Socket, withinMs: SpanMs = lingerMs): void {
  const resetTimer = setTimeout(() => reset(socket), withinMs);
  socket.on("close", () => clearTimeout(resetTimer));
  socket.end();
  socket.resume();
}
