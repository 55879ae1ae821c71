/**
 * Gives restored objects exactly the privileges that they had. Repeating their grants is not enough: the primary's default
 * privileges add others, and an owner may have revoked its own.
 */
import type { Client } from "pg";

interface Securable {
  /** Its OID and that of its catalog. */
  readonly id: string;
  /** Identifies it on both servers. An identity sequence goes by its column, since PostgreSQL chooses its name. */
  readonly key: string;
  /** As GRANT takes it. */
  readonly name: string;
  readonly owner: string;
  /** `grantee` is null for the owner. */
  readonly grants: readonly (readonly [privilege: string, grantee: string | null, isGrantable: boolean])[];
}

/** An owner's MAINTAIN is left out, because versions before 17 lack it. */
const securables = `
  with found (classid, objid, name, owner, acl, kind) as (
    select tableoid, oid, case relkind when 'S' then 'sequence ' else 'table ' end || oid::regclass, relowner, relacl,
      case relkind when 'S' then 's' else 'r' end from pg_class where 16384 <= oid and relkind in ('r', 'p', 'v', 'm', 'f', 'S')
    union all select tableoid, oid, 'routine ' || oid::regprocedure, proowner, proacl, 'f' from pg_proc where 16384 <= oid
    union all select tableoid, oid, 'type ' || oid::regtype, typowner, typacl, 'T' from pg_type
      where 16384 <= oid and (typtype in ('d', 'e', 'r') or typrelid in (select oid from pg_class where relkind = 'c'))
    union all select tableoid, oid, format('schema %I', nspname), nspowner, nspacl, 'n' from pg_namespace)
  select classid || ' ' || objid as id, name, owner::regrole::text,
    coalesce((select (pg_identify_object(refclassid, refobjid, refobjsubid)).identity from pg_depend d
      where kind = 's' and (d.classid, d.objid, deptype) = (f.classid, f.objid, 'i')), name) as key,
    array(select json_build_array(privilege_type || columns,
        case grantee when owner then null when 0 then 'public' else grantee::regrole::text end, is_grantable)
      from (select '' as columns, coalesce(acl, acldefault(kind::"char", owner)) as items
        union all select format(' (%I)', attname), attacl from pg_attribute where kind = 'r' and attrelid = objid and not attisdropped) lists,
        aclexplode(nullif(items, '{}')) where (privilege_type, grantee) <> ('MAINTAIN', owner)) as grants
  from found f where not exists (select from pg_depend d where (d.classid, d.objid, deptype) = (f.classid, f.objid, 'e'))`;

const securablesIn = async (client: Client) => (await client.query<Securable>(securables)).rows;

/** Call it before the restore. The returned function corrects the objects that were created since, except the tables in `copies`. */
export async function trackPrivileges(source: Client, target: Client) {
  const existing = new Set((await securablesIn(target)).map(({ id }) => id));
  const originals = new Map((await securablesIn(source)).map((one) => [one.key, one]));
  return async (run: (statement: string) => Promise<unknown>, copies: readonly string[] = []) => {
    const { rows } = await target.query<{ id: string }>(
      "select tableoid || ' ' || oid as id from pg_class where oid = any ($1::regclass[])",
      [copies],
    );
    for (const { id } of rows) existing.add(id);
    // Revoking a table's privilege also revokes it on the columns, so each pass reads the catalog again.
    for (const statementsFor of [revocations, grants])
      for (const restored of await securablesIn(target)) {
        const original = originals.get(restored.key);
        if (!original || existing.has(restored.id)) continue;
        for (const statement of statementsFor(restored, original)) await run(statement);
      }
  };
}

const onlyIn = (one: Securable, other: Securable) =>
  one.grants.filter((grant) => !other.grants.some((each) => each.join() === grant.join()));

const revocations = (restored: Securable, original: Securable) =>
  onlyIn(restored, original).map(
    ([privilege, grantee]) => `revoke ${privilege} on ${restored.name} from ${grantee ?? restored.owner}`,
  );

const grants = (restored: Securable, original: Securable) =>
  onlyIn(original, restored).map(
    ([privilege, grantee, isGrantable]) =>
      `grant ${privilege} on ${restored.name} to ${grantee ?? restored.owner}${isGrantable ? " with grant option" : ""}`,
  );
