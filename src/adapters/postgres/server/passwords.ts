/**
 * Rotates role passwords when the secrets file differs from the database. Operators update that file one region at a time.
 *
 * Each role has one password, whose verifier replicates to every standby (`pg_authid`). So a standby knows which password its
 * primary accepts: the file's, or the previous one. The primary's agent alters the roles once all regions have the new file.
 * Until then no login needs the new passwords, and from then on every region has them.
 */

import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { type MemberLogins, secondLoginOf } from "../../../core/model/secrets.ts";
import type { RoleKeys } from "../../../core/model/session.ts";
import { quoteBody, quoteIdentifier, quoteText } from "./quote.ts";
import type { Server } from "./server.ts";
import type { PreparedQuery } from "./session.ts";
import type { Secrets } from "./settings/server-files.ts";
import { secondLogin } from "./settings/settings.ts";

const derive = promisify(pbkdf2);

/** Whether the server rejected the password or the role. */
export function isRefusedLogin(error: unknown): boolean {
  const code = (error as { code?: unknown } | null | undefined)?.code;
  return code === "28P01" || code === "28000";
}

const verifiersQuery: PreparedQuery = {
  name: "passwords",
  text: "select rolname as role, rolpassword as verifier from pg_authid where rolcanlogin and rolpassword is not null",
};

/**
 * The last verifier and password that matched for each role. Comparing them again would take 4,096 rounds of PBKDF2 every
 * few seconds.
 */
const lastMatches = new WeakMap<Server, Map<string, string>>();

/** Determines the valid passwords from the member's `pg_authid`. Returns true if they differ from the secrets file. */
export async function havePasswordsChanged(server: Server, timeoutMs: number): Promise<boolean> {
  const { conf, secrets } = server.context;
  const rows = await server.monitoringQuery<{ role: string; verifier: string }>(verifiersQuery, timeoutMs);
  const matched = lastMatches.get(server) ?? new Map<string, string>();
  lastMatches.set(server, matched);
  const isCurrent = async (role: string, password: string, mustExist = false) => {
    const row = rows.find((candidate) => candidate.role === role);
    if (row === undefined) return !mustExist;
    const pair = `${row.verifier} ${password}`;
    if (matched.get(role) !== pair && !(await matchesVerifier(row.verifier, password))) return false;
    matched.set(role, pair);
    return true;
  };
  const isReplicatorCurrent = await isCurrent("replicator", secrets.replicator);
  if (isReplicatorCurrent && server.files.replicatorPassword !== secrets.replicator)
    await server.files.useReplicatorPassword(secrets.replicator);
  const { appRole } = conf;
  const logins = appRole === null ? [] : loginsOf(appRole, secrets);
  if (appRole !== null && logins.length > 1) await allowSecondLogin(server, appRole);
  const hasAppRole = rows.some(({ role }) => role === appRole);
  const matches = await Promise.all(logins.map(([role, password]) => isCurrent(role, password, hasAppRole)));
  return !(isReplicatorCurrent && (await isCurrent("holdfast", secrets.admin)) && !matches.includes(false));
}

/** Roles that the application logs in as, each with its password. */
function loginsOf(appRole: string, { app, app_b }: Secrets): readonly (readonly [string, string])[] {
  return [[appRole, app], ...(app_b === undefined ? [] : [[secondLogin(appRole), app_b] as const])];
}

/** Adds the second login role to a pg_hba.conf that an older Holdfast version wrote. */
async function allowSecondLogin(server: Server, appRole: string): Promise<void> {
  const text = readFileSync(join(server.dataDir, "pg_hba.conf"), "utf8");
  if (!text.includes(quoteIdentifier(secondLogin(appRole)))) await server.files.rewriteAccessFiles();
}

/** Changes the passwords on the primary. The statements contain verifiers instead of passwords, so they may appear in a log. */
export async function applyNewPasswords(server: Server): Promise<void> {
  const { conf, secrets } = server.context;
  const { appRole } = conf;
  const logins = appRole === null ? [] : loginsOf(appRole, secrets);
  const roles = {
    holdfast: secrets.admin,
    replicator: secrets.replicator,
    [activeActiveRole]: secrets.replicator,
    ...Object.fromEntries(logins),
  };
  if (appRole !== null && logins.length > 1) {
    await allowSecondLogin(server, appRole);
    await server.query(mirrorRoleSql(appRole, secondLogin(appRole)));
  }
  const rows = await server.query<{ role: string; verifier: string | null }>(
    "select rolname as role, rolpassword as verifier from pg_authid",
  );
  const verifiers = new Map(rows.map(({ role, verifier }) => [role, verifier ?? ""]));
  const statements = await Promise.all(
    Object.entries(roles).map(async ([role, password]) => {
      const verifier = verifiers.get(role);
      // Keep the verifier of an unchanged password. Open sessions move to the next primary with their SCRAM keys, which a new
      // salt would invalidate.
      if (verifier === undefined || (await matchesVerifier(verifier, password))) return "";
      return `alter role ${quoteIdentifier(role)} password ${quoteText(await verifierOf(password))}`;
    }),
  );
  await server.query(statements.join(";\n"));
  await server.files.useReplicatorPassword(secrets.replicator);
  const names = logins.map(([role]) => role).join(" or ");
  const loginNote =
    names === ""
      ? ""
      : `: new logins as ${names} need the password from that file, and open sessions stay connected`;
  server.log(`the passwords in postgres.json are now valid${loginNote}`);
}

/**
 * Gives `second` all rights of `first`. Its sessions act as `first` from their first statement on, so that objects made by
 * either belong to both. Role settings apply only to the role that logs in, so they are copied, each as PostgreSQL itself reads
 * it.
 */
export function mirrorRoleSql(first: string, second: string): string {
  const [role, other] = [first, second].map(quoteText);
  return `do ${quoteBody(`
  declare
    setting record;
    own text;
    statement text;
  begin
    if not exists (select from pg_roles where rolname = ${role}) then
      return;
    end if;
    if not exists (select from pg_roles where rolname = ${other}) then
      execute format('create role %I login in role %I', ${other}, ${role});
    end if;
    execute (select format('alter role %I connection limit %s', ${other}, rolconnlimit) from pg_roles where rolname = ${role});
    execute format('alter role %I reset all', ${other});
    for setting in
      select datname from pg_db_role_setting join pg_database on pg_database.oid = setdatabase
      where setrole = (select oid from pg_roles where rolname = ${other})
    loop
      execute format('alter role %I in database %I reset all', ${other}, setting.datname);
    end loop;
    for setting in
      select datname, split_part(text, '=', 1) as name, substr(text, strpos(text, '=') + 1) as value
      from pg_db_role_setting cross join unnest(setconfig) as text left join pg_database on pg_database.oid = setdatabase
      where setrole = (select oid from pg_roles where rolname = ${role})
    loop
      continue when setting.name = 'role';
      own := current_setting(setting.name, true);
      statement := format('alter role %I %s set %s from current', ${other},
        case when setting.datname is null then '' else format('in database %I', setting.datname) end,
        (select string_agg(quote_ident(part), '.') from unnest(string_to_array(setting.name, '.')) as part));
      -- The role chose this value, which may be a search path: no unqualified name may be resolved until it is reset.
      perform pg_catalog.set_config(setting.name, setting.value, true);
      execute statement;
      perform pg_catalog.set_config(setting.name, own, true);
    end loop;
    execute format('alter role %I set role = %L', ${other}, ${role});
  end`)}`;
}

const sessionsQuery: PreparedQuery = {
  name: "logins",
  text: `select pg_is_in_recovery() as standby,
    (select json_object_agg(role, sessions) from
      (select usename as role, count(*) as sessions from pg_stat_activity where usename is not null group by 1) as each) as sessions,
    (select json_agg(rolname) from pg_authid where rolcanlogin and rolpassword is not null) as "loginRoles"`,
};

/** Shows operators which login the services use, while they move services from one login to the other. */
export async function inspectLogins(
  server: Server,
  timeoutMs: number,
): Promise<Omit<MemberLogins, "member" | "dataStore">> {
  const { conf } = server.context;
  const { appRole } = conf;
  const arePasswordsCurrent = !(await havePasswordsChanged(server, timeoutMs));
  const [row] = await server.monitoringQuery<{
    standby: boolean;
    sessions: Readonly<Record<string, number>> | null;
    /** The roles that can log in with a password. */
    loginRoles: readonly string[] | null;
  }>(sessionsQuery, timeoutMs);
  const isPrimary = row?.standby === false;
  const sessionsOf = (role: string) => row?.sessions?.[role] ?? 0;
  const declared = (conf.store.roles ?? []).flatMap(({ name }) => [name, secondLoginOf(name)]);
  const withLogin = declared.filter((role) => row?.loginRoles?.includes(role));
  const roles = { roleSessions: Object.fromEntries(withLogin.map((role) => [role, sessionsOf(role)])) };
  if (appRole === null) return { isPrimary, isInForce: arePasswordsCurrent, sessions: null, ...roles };
  const sessions = { app: sessionsOf(appRole), app_b: sessionsOf(secondLogin(appRole)) };
  return { isPrimary, isInForce: arePasswordsCurrent, sessions, ...roles };
}

const iterations = 4096;

/** The verifier of a password, in PostgreSQL's format (RFC 5803). */
export async function verifierOf(password: string): Promise<string> {
  const salt = randomBytes(16);
  const { storedKey, serverKey } = await keysOf(password, salt, iterations);
  return `SCRAM-SHA-256$${iterations}:${salt.toString("base64")}$${storedKey.toString("base64")}:${serverKey.toString("base64")}`;
}

/** A password of another kind (MD5) never matches, and is replaced. */
export async function matchesVerifier(verifier: string, password: string): Promise<boolean> {
  const match = /^SCRAM-SHA-256\$(\d+):([^$]+)\$([^:]+):/.exec(verifier);
  if (!match) return false;
  const [, count, salt, stored] = match as unknown as [string, string, string, string];
  const { storedKey } = await keysOf(password, Buffer.from(salt, "base64"), Number(count));
  const expectedKey = Buffer.from(stored, "base64");
  return expectedKey.length === storedKey.length && timingSafeEqual(expectedKey, storedKey);
}

async function keysOf(password: string, salt: Buffer, count: number) {
  const salted = await derive(password.normalize("NFKC"), salt, count, 32, "sha256");
  const hmac = (text: string) => createHmac("sha256", salted).update(text).digest();
  return {
    storedKey: createHash("sha256").update(hmac("Client Key")).digest(),
    serverKey: hmac("Server Key"),
  };
}

/** RFC 5803: `SCRAM-SHA-256$ITERATIONS:SALT$StoredKey:ServerKey`. Sessions of superusers and replication roles never move. */
const keysQuery: PreparedQuery = {
  name: "stored-keys",
  text: `select rolname as role, split_part(rolpassword, '$', 3) as keys from pg_authid
    where rolcanlogin and not rolsuper and not rolreplication and rolpassword like 'SCRAM-SHA-256$%'`,
};

/**
 * Reads the SCRAM keys of all roles whose sessions can move to another primary. Edges log in with them on behalf of clients
 * (`edge/sql/handover/login.ts`). A standby returns the same keys as its primary.
 */
export async function roleKeysOf(server: Server, timeoutMs: number): Promise<RoleKeys> {
  const rows = await server.monitoringQuery<{ role: string; keys: string }>(keysQuery, timeoutMs);
  const part = (at: number) =>
    Object.fromEntries(rows.map(({ role, keys }) => [role, keys.split(":")[at] ?? ""]));
  return { storedKeys: part(0), serverKeys: part(1) };
}
