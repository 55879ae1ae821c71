/**
 * The login role that joins, compares and reads shared tables, and whose functions take what users change.
 *
 * A statement on a table runs code of its owner: checks, generated columns, casts, triggers. So a superuser only prepares tables, without touching
 * a row, and this role may do nothing but read and write those that are shared. What needs the rights of an owner runs as him (`asOwner`).
 */
import { randomUUID } from "node:crypto";
import type { ClientConfig } from "pg";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { displayNameOf, type Query, type SharedTable, schema } from "./shared-table.ts";

/** `verifier`: of its password, the one that members copy each other with. */
export const makeRole = (verifier: string) => `
  do ${quoteBody(` begin
    if not exists (select from pg_roles where rolname = '${activeActiveRole}') then create role ${activeActiveRole}; end if;
  end `)};
  alter role ${activeActiveRole} login bypassrls password ${quoteText(verifier)};
  grant set on parameter session_replication_role to ${activeActiveRole};`;

/** In the database that is shared, once its schema is there. */
export const grantSchema = `
  do ${quoteBody(` begin
    execute format('grant connect, temporary on database %I to ${activeActiveRole}', current_database());
  end `)};
  grant usage on schema ${schema} to public;
  grant select, insert, update, delete on all tables in schema ${schema} to ${activeActiveRole};`;

const needed = ["select", "insert", "update", "delete"];

export const grantTable = ({ name, sql }: SharedTable) => `
  grant usage on schema ${quoteIdentifier(displayNameOf(name)[0])} to ${activeActiveRole};
  grant ${needed.join(", ")} on ${sql} to ${activeActiveRole};`;

/** Values are cast to the column types by name, which needs their schemas. For the superuser, after `guardOf`. */
export const grantTypes = ({ name }: SharedTable) => `
  do ${quoteBody(`declare place text; begin
    for place in select substr(p->>'name', length('schema ') + 1) from ${schema}.definitions, jsonb_array_elements(definition->'parts') p
      where name = ${quoteText(name)} and p->>'kind' = 'schema'
    loop execute format('grant usage on schema %s to ${activeActiveRole}', place::regnamespace); end loop;
  end`)};`;

/** For code that runs as the owner of a table, whose triggers and statements expect it. */
export const ownerFunctionOptions = "security definer set search_path = public, pg_temp";

/** Whether the sharing role has these rights on the table `c` of the schema `n`. */
export const hasPrivileges = `has_schema_privilege('${activeActiveRole}', n.oid, 'usage') and ${needed.map((right) => `has_table_privilege('${activeActiveRole}', c.oid, '${right}')`).join(" and ")}`;

export function sharingConnection(server: Server, database: string): ClientConfig {
  return {
    ...server.connectionOptions(database, activeActiveRole),
    password: server.files.replicatorPassword,
  };
}

/**
 * Lets `run` call a function that does `statement` with the rights of the table's owner, whose code it may run. Nobody can take another role in
 * there. `statement` may use the arguments `$1`, jsonb, and `$2`, json.
 */
export async function asOwner(
  admin: Query,
  { sql }: SharedTable,
  statement: string,
  run: (name: string) => Promise<unknown>,
): Promise<void> {
  const name = `${schema}.${quoteIdentifier(`once_${randomUUID()}`)}`;
  const of = `${name}(jsonb, json)`;
  await admin(
    `create function ${of} returns void language plpgsql ${ownerFunctionOptions}
        as ${quoteBody(`begin ${statement}; end`)};
      revoke execute on function ${of} from public;
      do ${quoteBody(` begin
        execute format('alter function ${of} owner to %I', (select pg_get_userbyid(relowner) from pg_class where oid = ${quoteText(sql)}::regclass));
      end `)};
      grant execute on function ${of} to ${activeActiveRole}`,
    [],
  );
  try {
    await run(name);
  } finally {
    await admin(`drop function if exists ${of}`, []);
  }
}
