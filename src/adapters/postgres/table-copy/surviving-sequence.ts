/** A restored table keeps using a serial column's sequence that the primary still has, as after a rename. It may have been restarted. */
import type { Client } from "pg";
import { quoteIdentifier, quoteText } from "../server/quote.ts";

/**
 * Returns the statement that advances the sequence past the restored rows, or null if it is already past them
 * or cannot be compared.
 */
export async function advanceStatement(
  target: Client,
  sequence: string,
  table: string,
  column: string,
): Promise<string | null> {
  const {
    rows: [found],
  } = await target.query<{ ascends: boolean }>(
    `select 0 < seqincrement as ascends from pg_sequence, pg_attribute
      where seqrelid = to_regclass($1) and not seqcycle and has_sequence_privilege(seqrelid, 'select')
        and attrelid = $2::regclass and attname = $3 and atttypid = any ('{int2, int4, int8}'::regtype[])`,
    [sequence, table, column],
  );
  if (!found) return null;
  const [furthest, before] = found.ascends ? ["max", "<"] : ["min", ">"];
  const {
    rows: [behind],
  } = await target.query<{ used: string }>(
    `select used::text from ${sequence}, (select ${furthest}(${quoteIdentifier(column)}) as used from ${table}) restored
      where last_value ${before} used or last_value = used and not is_called`,
  );
  return behind ? `select setval(${quoteText(sequence)}, ${behind.used})` : null;
}
