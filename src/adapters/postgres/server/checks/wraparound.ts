/**
 * Warns before transaction ID wraparound, at which PostgreSQL refuses writes. A failover does not help: standbys have the
 * same rows.
 */

import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";
import { psqlInstruction } from "./psql-command.ts";

/**
 * About half of the 2.1 billion available IDs. Autovacuum starts freezing at 200 million, so this age means that it cannot.
 * That leaves years on most systems, and a day at 10,000 writes a second.
 */
const warnAt = 1_000_000_000;

const xidAgeQuery: PreparedQuery = {
  name: "transaction-numbers",
  text: `select datname as name, greatest(age(datfrozenxid), mxid_age(datminmxid)) as taken, datallowconn as open
    from pg_database order by 2 desc limit 1`,
};

/** Returns a one-sentence warning about wraparound, or an empty string if no warning is due. */
export async function wraparoundWarning(server: Server, timeoutMs: number): Promise<string> {
  const [oldest] = await server.monitoringQuery<{ name: string; taken: number; open: boolean }>(
    xidAgeQuery,
    timeoutMs,
  );
  if (oldest === undefined) return "";
  const { taken: xidAge, open: allowsConnections } = oldest;
  if (xidAge < warnAt) return "";
  const fix = allowsConnections ? `; then ${psqlInstruction(server, "vacuum (freeze)", oldest.name)}` : "";
  return `database ${oldest.name} has used ${(xidAge / 1e9).toFixed(1)} of 2.1 billion transaction IDs, and at the limit PostgreSQL refuses writes: something keeps VACUUM from freeing them, so look for old entries in pg_stat_activity, pg_prepared_xacts and pg_replication_slots, and remove those that are not needed${fix}`;
}
