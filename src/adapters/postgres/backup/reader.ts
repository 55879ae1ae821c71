/**
 * The role that reads users' tables in a restored copy. Planning a query runs functions of the table's owner (SQL-3). In a superuser's
 * session they could run programs as PostgreSQL's account, which also owns the live data.
 */
import { agentOptions, type PrivilegedConfig } from "../server/client.ts";
import { quoteBody } from "../server/quote.ts";

export const readerRole = "holdfast_restore_reader";

/** For a session of `loginTo` as superuser, which preloads no library, and only in a copy that never becomes a member's data. It may run again. */
export const createReader = `do ${quoteBody(`
  begin
    if exists (select from pg_roles where rolname = '${readerRole}') then
      if pg_has_role('${readerRole}', 'pg_read_all_data', 'member') then return; end if;
      raise 'the role name ${readerRole} is reserved for Holdfast';
    end if;
    create role ${readerRole} login bypassrls in role pg_read_all_data;
    alter role ${readerRole} set session_preload_libraries = plpgsql;
    if 170000 <= current_setting('server_version_num')::int then alter role ${readerRole} set event_triggers = off; end if;
  end`)};
  do ${quoteBody(`
  declare one record;
  begin
    for one in select datname, datconnlimit from pg_database
      where datallowconn and datconnlimit <> -2
        and (datconnlimit = 0 or not has_database_privilege('${readerRole}', oid, 'connect'))
    loop
      execute format('grant connect on database %I to ${readerRole}', one.datname);
      if one.datconnlimit = 0 then execute format('alter database %I connection limit -1', one.datname); end if;
    end loop;
  end`)}`;

/** How to log in to a restored copy. */
export function loginTo(
  { socketDir, port }: { readonly socketDir: string; readonly port: number },
  database: string,
  user: "holdfast" | typeof readerRole,
  major = 15,
): PrivilegedConfig {
  return {
    host: socketDir,
    port,
    database,
    user,
    major,
    ...(user === "holdfast" && { options: agentOptions(major) }),
  };
}
