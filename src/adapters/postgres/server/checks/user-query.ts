/**
 * Runs a user's query that returns one value. It logs in as a read-only role, because a query in a superuser's session could
 * regain the superuser's privileges.
 */
import { readerRole } from "../../../../core/model/database/postgres.ts";
import type { ScalarQuery } from "../../../../ports/database.ts";
import { isRefusedLogin } from "../passwords.ts";
import { quoteBody, quoteIdentifier } from "../quote.ts";
import type { Server } from "../server.ts";
import { Session } from "../session.ts";

/** The maximum length of the value, in characters. */
const lengthMax = 10_000;

export async function queryScalar(server: Server, request: ScalarQuery, timeoutMs: number): Promise<string> {
  const database = request.database ?? server.context.conf.database;
  const run = () => queryAsReader(server, database, request.query, timeoutMs);
  return await run().catch(async (error: unknown) => {
    // 42501: the role has no CONNECT privilege on the database yet.
    const isDenied = isRefusedLogin(error) || (error as { code?: unknown }).code === "42501";
    if (!isDenied || !(await grantReader(server, database))) throw error;
    return await run();
  });
}

async function queryAsReader(server: Server, database: string, query: string, timeoutMs: number) {
  const config = {
    ...server.connectionOptions(database, readerRole),
    application_name: "holdfast-plan",
    options: `-c default_transaction_read_only=on -c statement_timeout=${timeoutMs}`,
  };
  const session = new Session(() => [config]);
  // Only one value leaves the server, however many rows there are. The line break ends a comment.
  const text = `select left(value::text, ${lengthMax}) as value from (${query.replace(/;\s*$/, "")}\n) as answer(value) limit 1`;
  try {
    // The query names the application's tables. The role may only read.
    await session.query("set search_path = public", [], timeoutMs);
    // A named query is prepared, which restricts it to a single statement.
    const [row] = await session.query<{ value: string | null }>({ name: "question", text }, [], timeoutMs);
    return row?.value ?? "";
  } finally {
    session.close();
  }
}

/** Creates the read-only role and grants it access. Returns false on a standby, which gets the role from its primary. */
async function grantReader(server: Server, database: string): Promise<boolean> {
  const [row] = await server.query<{ standby: boolean }>("select pg_is_in_recovery() as standby");
  if (row?.standby !== false) return false;
  await server.query(`
    do ${quoteBody(`begin
      if not exists (select from pg_roles where rolname = '${readerRole}') then
        create role ${readerRole} login connection limit 5 in role pg_read_all_data;
      end if;
      -- A login trigger that writes would refuse it.
      if 170000 <= current_setting('server_version_num')::int then
        alter role ${readerRole} set event_triggers = off;
      end if;
    end`)};
    grant connect on database ${quoteIdentifier(database)} to ${readerRole}`);
  return true;
}
