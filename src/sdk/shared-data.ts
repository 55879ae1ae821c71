/** Reports the replication lag of active-active tables. */
import type { SqlResult } from "./session.ts";

interface Queryable {
  query(text: string): Promise<SqlResult | SqlResult[]>;
}

/**
 * Returns an age in milliseconds: everything that other regions committed before then is in this database.
 * Returns Infinity if one region has not replicated since this database started. Takes a session or pool of
 * the active-active database.
 */
export async function sharedDataAge(database: Queryable): Promise<number> {
  const results = await database.query("SELECT holdfast_shared.age_ms() AS ms");
  const [result] = [results].flat();
  return Number(result?.rows[0]?.ms ?? Number.POSITIVE_INFINITY);
}
