/**
 * Checks that a schema is Holdfast's. A user who may create schemas can take its name first, for example in a database that was dropped
 * and created again, and put views or triggers there that a superuser would run (SQL-3).
 */
import { quoteBody, quoteText } from "./quote.ts";

/** An SQL condition. Only a superuser can drop or add to a schema that a superuser owns. */
export const isOwnedBySuperuser = (schema: string) =>
  `exists (select from pg_namespace as n join pg_roles as r on r.oid = n.nspowner where n.nspname = ${quoteText(schema)} and r.rolsuper)`;

/**
 * Goes before statements that use the schema, in the same query: PostgreSQL resolves their names only after this one has passed. Its
 * error is that of a missing schema, 3F000.
 */
export const requireOwnedBySuperuser = (schema: string) =>
  `do ${quoteBody(`begin
  if not ${isOwnedBySuperuser(schema)} then
    raise invalid_schema_name using message = format(
      'database %I has no schema %I that a superuser owns; if a user has created one, rename it', current_database(), ${quoteText(schema)});
  end if;
end`)};`;

export const hasHoldfastSchema = isOwnedBySuperuser("holdfast");
export const requireHoldfastSchema = requireOwnedBySuperuser("holdfast");
