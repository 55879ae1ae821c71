/** Reads the catalogs of the running member. */
import type { Server } from "../server/server.ts";

/** In a session of its own, so that a slow query delays no failover. */
export async function queryMember<Row extends object>(
  server: Server,
  text: string,
  database?: string,
): Promise<readonly Row[]> {
  const session = server.openSession("holdfast-upgrade", database);
  try {
    return await session.query<Row>(text, [], 300_000);
  } finally {
    session.close();
  }
}

/** A connection limit of -2 marks a database whose DROP was interrupted. */
export const databasesQuery =
  "select datname from pg_database where datallowconn and datconnlimit <> -2 order by 1";

export async function inEachDatabase<Row extends object>(
  server: Server,
  query: string,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const { datname } of await queryMember<{ datname: string }>(server, databasesQuery))
    rows.push(...(await queryMember<Row>(server, query, datname)));
  return rows;
}

/** The column `name` of `query`, from every database. */
export async function namesIn(server: Server, query: string): Promise<readonly string[]> {
  return (await inEachDatabase<{ name: string }>(server, query)).map(({ name }) => name);
}
