/**
 * Changes of a shared table that a user orders in one region with `holdfast_shared.everywhere(table, statement)`, and each other region repeats.
 *
 * - A region makes them in the order in which the one that it hears them from has made them, and passes them on.
 * - They run as the owner of the table, so only who has his rights may order one, and the sharing role cannot add one.
 * - The same statement that two regions order without knowing of each other is one change.
 */
import { sharingRole } from "../../../core/model/postgres.ts";
import { quoteText } from "../server/quote.ts";
import { asOwner } from "./rights.ts";
import { type Query, type SharedTable, schema } from "./shared-table.ts";

const list = `${schema}.alterations`;
const rowsWritten =
  "(select coalesce(sum(n_tup_ins + n_tup_upd + n_tup_del), 0) from pg_stat_xact_user_tables)";

/** After the rights on the schema are granted. */
export const alterationFoundation = `
  create table if not exists ${list} (
    id text primary key,
    tab text not null,
    statement text not null,
    is_made boolean not null,
    number bigint generated always as identity
  );
  revoke insert, update, delete on ${list} from ${sharingRole};
  grant select, update (is_made) on ${list} to ${sharingRole};
  create or replace function ${schema}.order_alteration(altered regclass, ordered text) returns void
    language plpgsql security definer set search_path = pg_catalog, pg_temp as
    $holdfast$ declare known text; begin
      select t.name into known from ${schema}.tables t, pg_class c join pg_namespace n on n.oid = c.relnamespace
        where c.oid = altered and (t.name = n.nspname || '.' || c.relname or n.nspname = 'public' and t.name = c.relname);
      if known is null then
        raise exception '% is not shared with other regions', altered using errcode = 'object_not_in_prerequisite_state',
          hint = 'Name it in "tables" of its data store, and see "holdfast status". Or run the statement by itself, in each region.';
      end if;
      if not pg_has_role(session_user, (select relowner from pg_class where oid = altered), 'usage') then
        raise exception 'only the owner of % may change it', altered using errcode = 'insufficient_privilege';
      end if;
      -- So that they are committed in the order of their numbers.
      lock ${list} in share row exclusive mode;
      insert into ${list} (id, tab, statement, is_made)
        select encode(sha256(convert_to(concat_ws(' ', known, count(*), ordered), 'UTF8')), 'hex'), known, ordered, true
        from ${list} where tab = known and statement = ordered and is_made
        on conflict (id) do update set is_made = true;
    end $holdfast$;
  create or replace function ${schema}.everywhere(altered regclass, statement text) returns void
    language plpgsql set search_path = public, pg_temp as
    $holdfast$ declare before bigint; begin
      perform ${schema}.order_alteration(altered, statement);
      before := ${rowsWritten};
      if statement ~* '^[[:space:]]*(alter|create|drop|comment|grant|revoke)[[:space:]]' then
        execute statement;
        if ${rowsWritten} <= before then return; end if;
      end if;
      raise exception 'only the definition of % can be changed everywhere, not its rows', altered using errcode = 'feature_not_supported',
        hint = 'Begin with alter, create, drop, comment, grant or revoke. Write rows in one region: they reach the others by themselves.';
    end $holdfast$;`;

export interface Alteration {
  readonly id: string;
  readonly tab: string;
  readonly statement: string;
}

/** In the order in which they were made. A region with an older version of Holdfast has none. */
export async function alterationsIn(ask: Query): Promise<readonly Alteration[]> {
  return ask<Alteration>(`select id, tab, statement from ${list} where is_made order by number`, []).catch(
    (error) => {
      if ((error as { code?: unknown }).code === "42P01") return [];
      throw error;
    },
  );
}

/** For a superuser. */
export const noteAlteration = ({ id, tab, statement }: Alteration, isMade: boolean) =>
  `insert into ${list} (id, tab, statement, is_made) values (${[id, tab, statement].map(quoteText).join(", ")}, ${isMade})
    on conflict (id) do update set is_made = true where excluded.is_made`;

/** Makes it here, unless it is made. `joiner`: as the sharing role, since triggers that the owner defers run with the rights of the session. */
export async function repeatAlteration(
  admin: Query,
  joiner: Query,
  table: SharedTable,
  alteration: Alteration,
): Promise<void> {
  await admin(noteAlteration(alteration, false), []);
  await asOwner(admin, table, `execute ${quoteText(alteration.statement)}`, (make) =>
    joiner(
      `with taken as (update ${list} set is_made = true where id = $1 and not is_made returning id) select ${make}(null, null) from taken`,
      [alteration.id],
    ),
  );
}

/** Of `table`: those that were made there and not here. */
export const lacking = (here: readonly Alteration[], there: readonly Alteration[], { name }: SharedTable) =>
  there.filter(({ id, tab }) => tab === name && !here.some((one) => one.id === id));
