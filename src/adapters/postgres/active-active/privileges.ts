/**
 * The replication role, which reads, merges and compares active-active tables, and owns the capture
 * functions.
 *
 * A statement on a table runs its owner's code: checks, generated columns, casts and triggers. The superuser
 * therefore only prepares tables, without touching rows, and this role can only read and write replicated
 * tables. Work that needs the owner's privileges uses `asOwner`.
 */
import { randomUUID } from "node:crypto";
import type { ClientConfig } from "pg";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { displayNameOf, type Query, type SharedTable, schema } from "./shared-table.ts";

/** `verifier` is the SCRAM verifier of the replication password. */
export const makeRole = (verifier: string) => `
  do ${quoteBody(` begin
    if not exists (select from pg_roles where rolname = '${activeActiveRole}') then create role ${activeActiveRole}; end if;
  end `)};
  alter role ${activeActiveRole} login bypassrls password ${quoteText(verifier)};
  grant set on parameter session_replication_role to ${activeActiveRole};`;

/** Run this in the replicated database, after its schema is created. */
export const grantSchema = `
  do ${quoteBody(` begin
    execute format('grant connect, temporary on database %I to ${activeActiveRole}', current_database());
  end `)};
  grant usage on schema ${schema} to public;
  grant select, insert, update, delete on all tables in schema ${schema} to ${activeActiveRole};`;

const tablePrivileges = ["select", "insert", "update", "delete"];

export const grantTable = ({ name, sql }: SharedTable) => `
  grant usage on schema ${quoteIdentifier(displayNameOf(name)[0])} to ${activeActiveRole};
  grant ${tablePrivileges.join(", ")} on ${sql} to ${activeActiveRole};`;

/** Values are cast to the column types by name, which needs their schemas. For the superuser, after `guardOf`. */
export const grantTypes = ({ name }: SharedTable) => `
  do ${quoteBody(`declare place text; begin
    for place in select substr(p->>'name', length('schema ') + 1) from ${schema}.definitions, jsonb_array_elements(definition->'parts') p
      where name = ${quoteText(name)} and p->>'kind' = 'schema'
    loop execute format('grant usage on schema %s to ${activeActiveRole}', place::regnamespace); end loop;
  end`)};`;

/** For code that runs as the owner of a table, whose triggers and statements expect it. */
export const ownerFunctionOptions = "security definer set search_path = public, pg_temp";

/** Whether the replication role has these privileges on the table `c` of the schema `n`. */
export const hasPrivileges = `has_schema_privilege('${activeActiveRole}', n.oid, 'usage') and ${tablePrivileges.map((right) => `has_table_privilege('${activeActiveRole}', c.oid, '${right}')`).join(" and ")}`;

export function sharingConnection(server: Server, database: string): ClientConfig {
  return {
    ...server.connectionOptions(database, activeActiveRole),
    password: server.files.replicatorPassword,
  };
}

/**
 * Gives `run` a temporary function that executes `statement` as the table's owner. Code inside it cannot
 * switch roles. `statement` may use the arguments `$1` (jsonb) and `$2` (json).
 */
export async function asOwner(
  admin: Query,
  { sql }: SharedTable,
  statement: string,
  run: (name: string) => Promise<unknown>,
): Promise<void> {
  const name = `${schema}.${quoteIdentifier(`once_${randomUUID()}`)}`;
  const signature = `${name}(jsonb, json)`;
  await admin(
    `create function ${signature} returns void language plpgsql ${ownerFunctionOptions}
        as ${quoteBody(`begin ${statement}; end`)};
      revoke execute on function ${signature} from public;
      do ${quoteBody(` begin
        execute format('alter function ${signature} owner to %I', (select pg_get_userbyid(relowner) from pg_class where oid = ${quoteText(sql)}::regclass));
      end `)};
      grant execute on function ${signature} to ${activeActiveRole}`,
    [],
  );
  try {
    await run(name);
  } finally {
    await admin(`drop function if exists ${signature}`, []);
  }
}
