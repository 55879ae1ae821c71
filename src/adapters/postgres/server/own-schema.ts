/**
 * Checks that the schema `holdfast` is Holdfast's. A user who may create schemas can take the name first, for example in a database
 * that was dropped and created again, and put views or triggers there that a superuser would run (SQL-3).
 */
import { quoteBody } from "./quote.ts";

/** An SQL condition. Only a superuser can drop or add to a schema that a superuser owns. */
export const hasOwnSchema = `exists (select from pg_namespace as n join pg_roles as r on r.oid = n.nspowner
  where n.nspname = 'holdfast' and r.rolsuper)`;

/**
 * Goes before statements that use the schema, in the same query: PostgreSQL resolves their names only after this one has passed. Its
 * error is that of a missing schema, 3F000.
 */
export const requireOwnSchema = `do ${quoteBody(`begin
  if not ${hasOwnSchema} then
    raise invalid_schema_name using message = format('database %I has no schema holdfast that a superuser owns', current_database());
  end if;
end`)};`;
