/**
 * Databases, roles and extensions that the topology names. The primary creates those that are missing.
 *
 * Existing ones stay as they are, and so does everything that the topology does not name. Each new primary checks again,
 * because the last changes of a lost primary may not have reached it.
 */

import { defaultDatabase, defaultRole, type PostgresConfig } from "../../../core/model/database/postgres.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import { secondLoginOf } from "../../../core/model/secrets.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { excludeFromDumpsSql } from "./dump-exclusion.ts";
import { revokeTerminateSql } from "./initialize.ts";
import { matchesVerifier, mirrorRoleSql, verifierOf } from "./passwords.ts";
import { quoteIdentifier, quoteText } from "./quote.ts";
import type { Server } from "./server.ts";
import type { Session } from "./session.ts";

/** Long enough for CREATE DATABASE, which copies a template of 7 MB. */
const statementTimeoutMs: SpanMs = 60_000;
/** How often passwords are reread, and failed creations are retried. */
const everyMs: SpanMs = 30_000;
/** Delays the first check, because other tasks need the CPU more right after a failover. */
const firstAfterMs: SpanMs = 3000;

/** Role -> password, as currently in the secrets directory. */
export type ReadPasswords = () => Readonly<Record<string, string>>;

export class DeclaredObjects {
  readonly #server: Server;
  readonly #readPasswords: ReadPasswords;
  #nextAt: number | null = null;
  #isBusy = false;
  #isComplete = false;
  #appliedPasswords = "";
  /** What could not be created, each with the reason. The string is empty if everything exists. */
  problem = "";

  constructor(server: Server, readPasswords: ReadPasswords) {
    this.#server = server;
    this.#readPasswords = readPasswords;
  }

  /** Called with each inspection of a primary. */
  refresh(): void {
    const { databases, roles } = this.#server.context.conf.store;
    if ((databases === undefined && roles === undefined) || this.#isBusy) return;
    this.#nextAt ??= performance.now() + firstAfterMs;
    if (performance.now() < this.#nextAt) return;
    this.#nextAt = performance.now() + everyMs;
    void this.reconcile();
  }

  /** Whether the database has the passwords of `roles.json`. If not, the next inspection applies them. */
  isCurrent(): boolean {
    const { roles = [] } = this.#server.context.conf.store;
    if (roles.length === 0 || JSON.stringify(this.#readPasswords()) === this.#appliedPasswords) return true;
    this.#nextAt = Math.min(this.#nextAt ?? 0, performance.now());
    return false;
  }

  /** Called when the member is not a primary. If it becomes one again, it checks everything again. */
  reset(): void {
    this.#nextAt = null;
    this.#isComplete = false;
    this.problem = "";
  }

  /** `isNew`: the cluster was just created. Never rejects. */
  async reconcile(isNew = false): Promise<void> {
    this.#isBusy = true;
    const problems: string[] = [];
    try {
      const passwords = this.#readPasswords();
      const text = JSON.stringify(passwords);
      if (this.#isComplete && text === this.#appliedPasswords) return;
      await createDeclared(this.#server, passwords, isNew, problems);
      this.#appliedPasswords = text;
    } catch (error) {
      problems.push(`cannot check the databases and roles of the topology: ${messageOf(error)}`);
    } finally {
      this.#isBusy = false;
    }
    this.#isComplete = problems.length === 0;
    const problem = problems.join("; ");
    if (problem !== "" && problem !== this.problem) this.#server.log(problem);
    this.problem = problem;
  }
}

async function createDeclared(
  server: Server,
  passwords: Readonly<Record<string, string>>,
  isNew: boolean,
  problems: string[],
): Promise<void> {
  const { store } = server.context.conf;
  const session = server.openSession("holdfast-declared");
  const recordError = (what: string) => (error: unknown) =>
    void problems.push(`${what}: ${messageOf(error)}`);
  try {
    await createRoles(session, store, passwords, problems);
    const rows = await query<{ name: string }>(session, "select datname as name from pg_database");
    for (const { name, owner, extensions } of store.databases ?? []) {
      const exists = rows.some((row) => row.name === name);
      const [database, role] = [quoteIdentifier(name), quoteIdentifier(owner)];
      try {
        if (!exists) {
          await query(
            session,
            `create database ${database} owner ${role} template template0 encoding 'UTF8'`,
          );
          server.log(`created database ${name}, owned by ${owner}`);
        } else if (isNew && name === defaultDatabase && owner !== defaultRole)
          await query(session, `alter database ${database} owner to ${role}`);
        if (!exists || extensions.length > 0)
          await setUpDatabase(server, name, !exists, extensions, problems);
      } catch (error) {
        // This happens when "holdfast init" declared a database, and a cluster with other role names was adopted afterwards.
        if (!exists && (error as { code?: string }).code === "42704")
          problems.push(
            `cannot create database ${name}: there is no role ${owner}; name its owner in spec.databases, or remove the database from that list if you do not need it`,
          );
        else recordError(`cannot create database ${name}`)(error);
      }
    }
  } finally {
    session.close();
  }
}

async function createRoles(
  session: Session,
  { roles = [] }: PostgresConfig,
  passwords: Readonly<Record<string, string>>,
  problems: string[],
): Promise<void> {
  const existingRoles = await query<{ name: string; verifier: string | null; limit: number }>(
    session,
    "select rolname as name, rolpassword as verifier, rolconnlimit as limit from pg_authid",
  );
  const find = (name: string) => existingRoles.find((row) => row.name === name);
  for (const { name, login } of roles)
    if (!find(name))
      await query(session, `create role ${quoteIdentifier(name)} ${login ? "login" : "nologin"}`);
  const memberships = await query<{ name: string; of: string }>(
    session,
    "select m.rolname as name, r.rolname as of from pg_auth_members join pg_roles m on m.oid = member join pg_roles r on r.oid = roleid",
  );
  for (const { name, login, memberOf, connectionsMax } of roles) {
    if (connectionsMax !== undefined && find(name)?.limit !== connectionsMax)
      await query(session, `alter role ${quoteIdentifier(name)} connection limit ${connectionsMax}`);
    for (const group of memberOf)
      if (!memberships.some((row) => row.name === name && row.of === group))
        await query(session, `grant ${quoteIdentifier(group)} to ${quoteIdentifier(name)}`).catch((error) => {
          problems.push(`cannot make role ${name} a member of ${group}: ${messageOf(error)}`);
        });
    // The default role's password comes from `postgres.json` (`passwords.ts`).
    if (!login || name === defaultRole) continue;
    const passwordOf = (role: string) => (Object.hasOwn(passwords, role) ? passwords[role] : undefined);
    const setPassword = async (role: string, password: string) => {
      const verifier = find(role)?.verifier ?? null;
      if (verifier !== null && (await matchesVerifier(verifier, password))) return;
      // The statement contains a verifier instead of the password, so it may appear in a log.
      await query(
        session,
        `alter role ${quoteIdentifier(role)} password ${quoteText(await verifierOf(password))}`,
      );
    };
    const password = passwordOf(name);
    if (password !== undefined) await setPassword(name, password);
    const secondLogin = secondLoginOf(name);
    const secondPassword = roles.some((role) => role.name === secondLogin)
      ? undefined
      : passwordOf(secondLogin);
    if (secondPassword !== undefined) {
      await query(session, mirrorRoleSql(name, secondLogin));
      await setPassword(secondLogin, secondPassword);
    }
    if (password === undefined && (find(name)?.verifier ?? null) === null)
      problems.push(
        `role ${name} has no password yet: write {"${name}": "..."} into roles.json of the secrets directory, the same in all regions`,
      );
  }
}

async function setUpDatabase(
  server: Server,
  database: string,
  isNew: boolean,
  extensions: readonly string[],
  problems: string[],
): Promise<void> {
  const session = server.openSession("holdfast-declared", database);
  try {
    if (isNew) await query(session, `${revokeTerminateSql}; ${excludeFromDumpsSql}`);
    const installed = await query<{ name: string }>(session, "select extname as name from pg_extension");
    const [hasPublic] = await query(session, "select from pg_namespace where nspname = 'public'");
    const schema = hasPublic ? "schema public" : "";
    for (const extension of extensions) {
      if (installed.some(({ name }) => name === extension)) continue;
      // With `cascade`, an extension that requires another schema gets that one.
      await query(
        session,
        `create extension if not exists ${quoteIdentifier(extension)} ${schema} cascade`,
      ).then(
        () => server.log(`created extension ${extension} in database ${database}`),
        (error: unknown) =>
          problems.push(
            `cannot create extension ${extension} in database ${database}: ${messageOf(error)}; install it on the host of every member`,
          ),
      );
    }
  } finally {
    session.close();
  }
}

function query<R extends Record<string, unknown>>(session: Session, text: string): Promise<readonly R[]> {
  return session.query<R>(text, [], statementTimeoutMs);
}
