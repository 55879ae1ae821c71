/**
 * Keeps Holdfast's table and grants out of a plain `pg_dump` of an application's database. Only a superuser could restore them.
 *
 * pg_dump omits the members of a built-in extension, and the privileges that they had when they joined it. So these objects become
 * members of `plpgsql`, where services still find them under their names. pg_upgrade would omit them too, and then fail, so a major
 * upgrade ends the membership in its copy.
 */
import { quoteBody, quoteText } from "./quote.ts";
import { hasHoldfastSchema } from "./schema-owner.ts";
import type { Server } from "./server.ts";
import { maintenanceDatabase } from "./storage/adopted-settings.ts";

/** The functions whose privileges Holdfast changes. */
const functions = [
  "pg_terminate_backend(integer, bigint)",
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
];

/** `session_replication_role = replica` disables users' event triggers. */
const changeMembership = (change: "add" | "drop") =>
  `do ${quoteBody(`declare object record; begin
    set local session_replication_role = replica;
    for object in select o.* from (
      select 'pg_proc'::regclass, name::regprocedure::oid from unnest(array[${functions.map(quoteText)}]) name
      union all select 'pg_namespace'::regclass, to_regnamespace('holdfast') where ${hasHoldfastSchema}
      union all select 'pg_class'::regclass, to_regclass('holdfast.epoch') where ${hasHoldfastSchema}
    ) own (class, id), pg_identify_object(class, id, 0) o
    where id is not null and ${change === "add" ? "not" : ""} exists (select from pg_depend where classid = class and objid = id and deptype = 'e')
    loop
      execute format('alter extension plpgsql ${change} %s %s', object.type, object.identity);
    end loop;
  end`)}`;

export const excludeFromDumpsSql = changeMembership("add");
export const includeInDumpsSql = changeMembership("drop");

/** On a primary, for databases from an earlier release or a major upgrade. An adopted cluster's databases stay as they are. */
export async function excludeFromDumps(server: Server): Promise<void> {
  const { database, store, adopted } = server.context.conf;
  if (adopted && adopted.superuser !== "holdfast") return;
  for (const name of new Set([database, ...(store.databases ?? []).map(({ name }) => name)])) {
    if (name === maintenanceDatabase) continue;
    const session = server.openSession("holdfast-repair", name);
    // The database may be missing or closed. The next primary tries again.
    await session.query(excludeFromDumpsSql, [], 5000).catch(() => undefined);
    session.close();
  }
}
