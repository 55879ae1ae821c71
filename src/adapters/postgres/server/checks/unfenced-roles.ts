/**
 * Finds the roles for which the gate, the proxy in front of the server, cannot always detect that a commit's wait for
 * synchronous replication was cancelled (PROOFSQL-3).
 */
import { type MemberDiagnostic, unfencedRolesKey } from "../../../../core/model/member-diagnostic.ts";
import { BackgroundTask } from "../../background-task.ts";
import type { Server } from "../server.ts";

/** A search connects to each database. With many databases it runs less often. */
const everyMs = 60_000;
const firstAfterMs = 5000;
const pauseToSearchRatio = 200;
const queryTimeoutMs = 2000;
const namesMax = 10;

/**
 * The most specific `client_min_messages` applies, and must let PostgreSQL's warning reach the gate. The gate reads the catalog
 * with `query_to_xml`, and proves a commit with either of two functions.
 */
const rolesQuery = `
select rolname as name,
  coalesce(
    (select lower(split_part(one, '=', 2)) from pg_db_role_setting, unnest(setconfig) one
      where setrole in (0, r.oid) and setdatabase in (0, d.oid) and one ilike 'client_min_messages=%'
      order by setrole desc, setdatabase desc limit 1),
    (select lower(setting) from pg_file_settings where lower(name) = 'client_min_messages' order by seqno desc limit 1),
    '') in ('error', 'fatal', 'panic') as "hidesWarnings",
  (select not bool_and(has_function_privilege(r.oid, oid, 'execute')) from pg_proc
    where oid < 16384 and proname in ('query_to_xml', 'set_config', 'current_setting'))
  or (select not bool_or(has_function_privilege(r.oid, oid, 'execute')) from pg_proc
    where oid < 16384 and (proname = 'lo_create' or proname = 'pg_logical_emit_message' and proargtypes[2] = 'text'::regtype)) as "lacksFunctions"
from pg_roles r, pg_database d
where datname = current_database() and rolcanlogin and rolname !~ '^(holdfast|replicator)(_|$)' and has_database_privilege(r.oid, d.oid, 'connect')`;

interface Role {
  readonly name: string;
  readonly hidesWarnings: boolean;
  readonly lacksFunctions: boolean;
}

export class UnfencedRoles {
  diagnostics: readonly MemberDiagnostic[] = [];
  readonly #server: Server;
  readonly #task = new BackgroundTask();
  #searchedVersion: string | null = null;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Searches in the background. `version`: changes with each write and each reload, so that an idle cluster is left alone. */
  refresh(version: string): void {
    // A primary that has just been promoted needs its processors for its clients.
    if (this.#searchedVersion === null) {
      this.#searchedVersion = "";
      this.#task.scheduleIn(firstAfterMs);
    }
    if (version === this.#searchedVersion) return;
    this.#task.run(everyMs, async () => {
      const startedAt = performance.now();
      this.diagnostics = await findUnfencedRoles(this.#server);
      this.#searchedVersion = version;
      this.#task.scheduleIn(Math.max(everyMs, pauseToSearchRatio * (performance.now() - startedAt)));
    });
  }
}

async function findUnfencedRoles(server: Server): Promise<readonly MemberDiagnostic[]> {
  // A limit of -2 marks a database whose DROP was interrupted.
  const databases = await server.query<{ name: string }>(
    "select datname as name from pg_database where datallowconn and not datistemplate and datconnlimit <> -2",
  );
  const roles: (readonly Role[])[] = [];
  for (const { name } of databases) {
    const session = server.openSession("holdfast-roles", name);
    try {
      roles.push(await session.query<Role>(rolesQuery, [], queryTimeoutMs));
    } finally {
      session.close();
    }
  }
  return diagnosticsFor(roles.flat());
}

function diagnosticsFor(roles: readonly Role[]): readonly MemberDiagnostic[] {
  const rolesHidingWarnings = roles.filter(({ hidesWarnings }) => hidesWarnings);
  const rolesLackingFunctions = roles.filter(({ lacksFunctions }) => lacksFunctions);
  const fixes: string[] = [];
  if (rolesHidingWarnings.length > 0)
    fixes.push(`set client_min_messages to warning for ${namesOf(rolesHidingWarnings)}`);
  if (rolesLackingFunctions.length > 0)
    fixes.push(
      `grant execute on current_setting, set_config, query_to_xml and pg_logical_emit_message to ${namesOf(rolesLackingFunctions)}`,
    );
  if (fixes.length === 0) return [];
  const text = `a commit that pg_cancel_backend interrupts without passing a gate, as in a job of pg_cron, may be acknowledged before a standby has it: ${fixes.join("; ")}`;
  return [{ key: unfencedRolesKey, urgency: null, text }];
}

function namesOf(roles: readonly Role[]): string {
  const names = [...new Set(roles.map(({ name }) => name))].sort();
  const more = names.length - namesMax;
  return names.slice(0, namesMax).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
