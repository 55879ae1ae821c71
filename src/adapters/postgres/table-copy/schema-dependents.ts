/** Finds what a schema's dump leaves out: objects elsewhere that DROP SCHEMA removed too, or that followed its rename. */
import type { Client } from "pg";

interface Dependent {
  /** Such as `view public.open_orders`. */
  readonly title: string;
  /** It is a partition or a child of one of the schema's tables. */
  readonly hasRows: boolean;
}

/** A view depends through its rule. PostgreSQL names the constraints of partitions itself, so those can differ. */
const dependents = `
  select distinct o.type || ' ' || o.identity as title,
    classid = 'pg_class'::regclass and (objid, refobjid) in (select inhrelid, inhparent from pg_inherits) as "hasRows"
  from pg_depend left join pg_rewrite r on (r.tableoid, r.oid, rulename) = (classid, objid, '_RETURN'),
    pg_identify_object(case when ev_class is null then classid else 'pg_class'::regclass end, coalesce(ev_class, objid), objsubid) o,
    pg_identify_object(refclassid, refobjid, 0) used
  where 16384 <= objid and deptype in ('n', 'a') and o.schema is distinct from quote_ident($1)
    and quote_ident($1) = case used.type when 'schema' then used.name else used.schema end
    and not exists (select from pg_constraint k where (k.tableoid, k.oid) = (classid, objid) and conparentid <> 0)
  order by 1`;

/** The objects that use the schema in the restored copy, and do not on the primary. */
export async function lostDependents(
  source: Client,
  target: Client,
  schema: string,
): Promise<readonly Dependent[]> {
  const read = async (client: Client) => (await client.query<Dependent>(dependents, [schema])).rows;
  const present = new Set((await read(target)).map(({ title }) => title));
  return (await read(source)).filter(({ title }) => !present.has(title));
}
