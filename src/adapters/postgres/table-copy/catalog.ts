/** Parts of the queries that turn PostgreSQL's catalog into statements. All arguments are SQL. */

/**
 * Describes an object of `pg_depend`, such as `view public.open_orders`, independently of the server's
 * message language.
 */
export const titleOf = (catalog: string, id: string) =>
  `(select type || ' ' || identity from pg_identify_object(${catalog}, ${id}, 0))`;

/** An array of statements: the grants of `acl` to others than the owner. */
export const grantsOf = (acl: string, owner: string, object: string, columns = "''") => `
  array(select format('grant %s on %s to %s%s', string_agg(lower(privilege_type) || ${columns}, ', '), ${object},
      case grantee when 0 then 'public' else grantee::regrole::text end, case when is_grantable then ' with grant option' end)
    from aclexplode(${acl}) where grantee <> ${owner} group by grantee, is_grantable)`;
