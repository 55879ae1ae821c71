/**
 * Runs the statements of a schema change in one transaction, each with the rights of its own role.
 *
 * - Defaults, checks and index expressions are code of a user. They run inside a `security definer` function
 *   of that user's role, where no other role can be assumed. That function exists only within the
 *   transaction, so its owner cannot alter it beforehand.
 * - The session belongs to the replication role, because deferred triggers run with the session's rights at
 *   commit. It is closed afterwards, with any setting or temporary object that such code has left.
 */
import { randomUUID } from "node:crypto";
import type { Step } from "../../../core/active-active/definition.ts";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Session } from "../server/session.ts";
import { ownerFunctionOptions } from "./privileges.ts";
import { displayNameOf, type Query, schema } from "./shared-table.ts";

/** A change may take as long as it took in the first region. */
const changeMaxMs: SpanMs = 86_400_000;
const asDefiner = "security definer set search_path = pg_catalog, pg_temp";

export interface Change {
  /** The table's name in the topology. */
  readonly table: string;
  /** PL/pgSQL of the superuser, which may `return` if nothing is left to do. */
  readonly before: string;
  readonly steps: readonly Step[];
  readonly after: string;
}

const newName = () => `${schema}.${quoteIdentifier(`once_${randomUUID()}`)}()`;

/** `session` must be an idle session of the replication role. */
export async function runSteps(admin: Query, session: Session, { table, before, steps, after }: Change) {
  const name = newName();
  const body = `declare is_lent boolean; begin
    lock ${schema}.alterations in share row exclusive mode;
    ${before}
    ${steps.map((step) => statementsOf(table, step)).join("\n")}
    ${after}
  end`;
  await admin(
    `create function ${name} returns void language plpgsql ${asDefiner} as ${quoteBody(body)};
      revoke execute on function ${name} from public;
      grant execute on function ${name} to ${activeActiveRole}`,
    [],
  );
  try {
    await session.query(`select ${name}`, [], changeMaxMs);
  } finally {
    session.close();
    await admin(`drop function if exists ${name}`, []);
  }
}

function statementsOf(table: string, { role, sql, isConstraint, isVerbatim }: Step): string {
  if (role === undefined) return `execute ${quoteText(sql)};`;
  const [name, owner, schemaName] = [newName(), quoteIdentifier(role), displayNameOf(table)[0]];
  const create = `create function ${name} returns void language plpgsql ${isVerbatim ? ownerFunctionOptions : asDefiner}
    ${isVerbatim ? "" : "set check_function_bodies = off"} as ${quoteBody(`begin execute ${quoteText(sql)}; end`)}`;
  // An index needs the right to create in the table's schema, which an owner who was given the table may lack.
  const mayLend = role !== activeActiveRole && !isVerbatim;
  const run = `
    execute ${quoteText(create)};
    alter function ${name} owner to ${owner};
    is_lent := ${mayLend} and exists (
      select from pg_namespace where nspname = ${quoteText(schemaName)} and not has_schema_privilege(${quoteText(role)}, oid, 'create'));
    if is_lent then grant create on schema ${quoteIdentifier(schemaName)} to ${owner}; end if;
    perform ${name};
    set search_path = pg_catalog, pg_temp;
    if is_lent then revoke create on schema ${quoteIdentifier(schemaName)} from ${owner}; end if;
    drop function ${name};`;
  if (!isConstraint) return run;
  return `begin ${run} exception when not_null_violation or check_violation then
    update ${schema}.definitions set owes_constraints = true where name = ${quoteText(table)}; end;`;
}
