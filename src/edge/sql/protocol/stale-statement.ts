/**
 * Builds a placeholder for a prepared statement whose tables have changed since it was prepared.
 *
 * The old session would have failed it with SQLSTATE 0A000, after which drivers prepare it again. The new session gets a placeholder of
 * the same name that fails whenever it is planned, and the gate turns that failure into PostgreSQL's own error.
 */
import type { PreparedStatement } from "../../../core/sql/move.ts";
import { message } from "../../../host/postgres-messages.ts";
import { tokenize } from "../text/tokens.ts";

export const staleStatementMarker = "holdfast: prepare this statement again";
const textType = 25;
const parametersMax = 65_535;

/** Drivers recognize this error by its routine field. */
const resultTypeChanged = message(
  "E",
  "SERROR\0VERROR\0C0A000\0Mcached plan must not change result type\0Fplancache.c\0RRevalidateCachedQuery\0\0",
);

/** The placeholder takes the same number of parameters, so that a Bind gets as far as planning. Its error is unique to its name. */
export function placeholderFor({ name, text, types }: PreparedStatement): PreparedStatement {
  let count = types.length;
  for (const token of tokenize(text)?.[0]?.tokens ?? [])
    if (token[0] === "$") count = Math.max(count, Number(token.slice(1)));
  return {
    name,
    text: `select '${staleStatementMarker} ${Buffer.from(name).toString("hex")}'::pg_catalog.text::pg_catalog.int4 as "${staleStatementMarker}"`,
    types: Array.from({ length: Math.min(count, parametersMax) }, (_, at) => types[at] || textType),
  };
}

/** Replaces the errors of placeholders that begin at `positions`. One that began in an earlier chunk stays as it is. */
export function withStaleErrors(chunk: Buffer, positions: readonly number[]): Buffer {
  const parts: Buffer[] = [];
  let from = 0;
  for (const at of positions) {
    if (at < 0) continue;
    parts.push(chunk.subarray(from, at), resultTypeChanged);
    from = at + 1 + chunk.readUInt32BE(at + 1);
  }
  return Buffer.concat([...parts, chunk.subarray(from)]);
}
