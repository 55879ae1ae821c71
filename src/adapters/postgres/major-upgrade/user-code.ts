/** SQL-3: pg_upgrade restores the schema as the superuser, and PostgreSQL evaluates parts of some definitions while it does. */
import type { Finding } from "../../../core/model/database/major-upgrade.ts";
import { findingAbout, risk } from "./findings.ts";
import { sandboxLimit } from "./sandbox.ts";

/**
 * The functions of ordinary roles that generated columns, constraints, partition keys, indexes and statistics depend on. Defaults,
 * triggers, policies and views are stored without evaluation.
 *
 * A domain's constraint is fully executed for constants of its type, such as partition bounds. It therefore also counts if it calls a
 * built-in function that has side effects or runs queries. pg_depend does not list built-in functions.
 */
export const userCodeQuery = `
  with recursive used (classid, objid, refclassid, refobjid) as (
    select classid, objid, refclassid, refobjid from pg_depend d
    where refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass) and (
      classid in ('pg_class'::regclass, 'pg_constraint'::regclass, 'pg_statistic_ext'::regclass)
      or classid = 'pg_attrdef'::regclass and objid in (
        select e.oid from pg_attrdef e join pg_attribute a on (a.attrelid, a.attnum) = (e.adrelid, e.adnum) where a.attgenerated <> ''))
    union
    select u.classid, u.objid, d.refclassid, d.refobjid from used u join pg_depend d on (d.classid, d.objid) = (u.refclassid, u.refobjid)
    where d.refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass)
  ), calls (classid, objid, function) as (
    select u.classid, u.objid, p.oid
    from used u join pg_proc p on u.refclassid = 'pg_proc'::regclass and p.oid = u.refobjid
      join pg_roles r on r.oid = p.proowner join pg_language l on l.oid = p.prolang
    where not r.rolsuper and l.lanname not in ('c', 'internal')
    union
    select c.tableoid, c.oid, p.oid
    from pg_constraint c cross join regexp_matches(c.conbin::text, 'funcid ([0-9]+)', 'g') m join pg_proc p on p.oid = m[1]::oid
    where c.contypid <> 0 and (p.provolatile = 'v' or p.proname ~ '_to_xml')
  )
  select format('%s.%s (%s)', current_database(), function::regprocedure, min((pg_identify_object(classid, objid, 0)).identity)) as name
  from calls group by function order by 1`;

/** `names`: the rows of `userCodeQuery`. */
export function userCodeRisk(names: readonly string[]): readonly Finding[] {
  return findingAbout(names, (list) =>
    risk(
      "user-functions",
      `pg_upgrade may run these functions as the superuser, also in a rehearsal, so review them and what they call (${sandboxLimit()}): ${list}`,
    ),
  );
}
