/** Parses the URL of an external primary, connects to it, inspects it and stops it. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { ConnectionOptions } from "node:tls";
import type { Client } from "pg";
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { Address } from "../../../core/model/topology.ts";
import { DatabaseError } from "../database-error.ts";
import { privilegedClient } from "../server/client.ts";
import { quoteText } from "../server/quote.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import type { OldPrimary } from "../server/storage/handover.ts";

const connectWithinMs = 5000;

/** Reads `postgres://USER:PASSWORD@HOST:PORT,HOST:PORT/?sslmode=...`. Throws a RangeError that says what is wrong. */
export function parseOldPrimary(url: string, environment: NodeJS.ProcessEnv = process.env): OldPrimary {
  const [, login, hosts = "", query = ""] =
    /^postgres(?:ql)?:\/\/(?:(.*)@)?([^/?]*)(?:\/[^?]*)?(?:\?(.*))?$/.exec(url) ?? [];
  const example = "such as postgres://postgres@10.1.0.7:5432";
  if (hosts === "") throw new RangeError(`--from needs the address of the old primary, ${example}`);
  const addresses = hosts.split(",").map((each): Address => {
    const [, ipv6, host = ipv6, port = "5432"] = /^(?:\[([^\]]+)\]|([^:]+))(?::(\d+))?$/.exec(each) ?? [];
    if (host === undefined || 65535 < Number(port) || Number(port) < 1)
      throw new RangeError(`${each} in --from is not a host with a port, ${example}`);
    return { host, port: Number(port) };
  });
  const [user = "", password] = /^([^:]*)(?::(.*))?$/.exec(login ?? "")?.slice(1) ?? [];
  const known = ["sslmode", "sslrootcert", "sslcert", "sslkey"];
  const parameters = [...new URLSearchParams(query)];
  const [unknown] = parameters.find(([name]) => !known.includes(name)) ?? [];
  if (unknown !== undefined)
    throw new RangeError(
      `--from has an unknown parameter ${unknown}; supported parameters: ${known.join(", ")}`,
    );
  return {
    addresses,
    user: decode(user) || environment.PGUSER || "postgres",
    password: password === undefined ? (environment.PGPASSWORD ?? "") : decode(password),
    // The agent and PostgreSQL read these files from other working directories.
    tls: Object.fromEntries(
      parameters.map(([name, value]) => [name, name === "sslmode" ? value : resolve(value)]),
    ),
  };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    // The text itself may be a secret.
    throw new RangeError(
      "a % in the user name or password of --from has to be written as %25; PGPASSWORD takes a password as it is",
    );
  }
}

export function textOf({ host, port }: Address): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

export function addressesOf({ addresses }: OldPrimary): string {
  return addresses.map(textOf).join(" or ");
}

/** Returns a `psql` command for the operator, without the password. */
export function psqlFor({ user }: OldPrimary, address: Address): string {
  return `psql "postgres://${encodeURIComponent(user)}@${textOf(address)}/${maintenanceDatabase}"`;
}

/** Whether a server without TLS will do, as for libpq without `sslmode`. */
export function isTlsOptional({ sslmode = "prefer" }: OldPrimary["tls"]): boolean {
  return ["allow", "prefer"].includes(sslmode);
}

/** Returns TLS options for `pg`. As in libpq, the certificate is verified only on request. */
export function tlsOf({ tls }: Pick<OldPrimary, "tls">): ConnectionOptions | false {
  const { sslmode = "prefer", sslrootcert, sslcert, sslkey } = tls;
  if (sslmode === "disable") return false;
  const read = (path: string | undefined) => (path === undefined ? undefined : readFileSync(path, "utf8"));
  return {
    rejectUnauthorized: sslmode.startsWith("verify"),
    ...(sslmode === "verify-ca" && { checkServerIdentity: () => undefined }),
    ca: read(sslrootcert),
    cert: read(sslcert),
    key: read(sslkey),
  };
}

/** Rejects with the error of `pg`, whose code says why. */
export async function connectTo(
  old: OldPrimary,
  address: Address,
  database = maintenanceDatabase,
  withinMs = connectWithinMs,
): Promise<Client> {
  const { user, password, tls } = old;
  const client = privilegedClient({
    // Its version is not known yet, and a refusal must be able to name it.
    major: 0,
    ...address,
    user,
    password,
    database,
    ssl: tlsOf(old),
    application_name: "holdfast-adopt",
    connectionTimeoutMillis: withinMs,
    // These statements do not wait for a standby of the old primary.
    options: "-c synchronous_commit=local",
  });
  try {
    await client.connect();
    return client;
  } catch (error) {
    const hasNoTls = error instanceof Error && error.message.includes("does not support SSL");
    if (!hasNoTls || !isTlsOptional(tls)) throw error;
    return connectTo({ ...old, tls: { ...tls, sslmode: "disable" } }, address, database, withinMs);
  }
}

export type OldPrimaryState =
  | { readonly kind: "writes"; readonly address: Address }
  /** A standby. `end` is its WAL end, set once it has replayed everything and receives no more. */
  | { readonly kind: "reads"; readonly address: Address; readonly end: Lsn | null }
  /** No server accepts connections there. */
  | { readonly kind: "ended" }
  /** The server is starting or stopping. */
  | { readonly kind: "changes" }
  /** It refuses this login, and may accept others: it is not gone. */
  | { readonly kind: "refuses"; readonly because: string }
  /** There is no response, so the state is unknown. */
  | { readonly kind: "silent"; readonly because: string };

/** States that are most dangerous for a new primary come first. */
const statePriority = ["writes", "changes", "refuses", "silent", "reads", "ended"];

/** Returns the state with the highest priority among the old primary's addresses. */
export async function inspectOldPrimary(
  old: OldPrimary,
  withinMs = connectWithinMs,
): Promise<OldPrimaryState> {
  const all = await Promise.all(old.addresses.map((address) => inspectAddress(old, address, withinMs)));
  return all.toSorted(
    (a, b) => statePriority.indexOf(a.kind) - statePriority.indexOf(b.kind),
  )[0] as OldPrimaryState;
}

interface Row {
  readonly standby: boolean;
  readonly end: string | null;
}

/** The startup process waits like this only when it has found no further record in any source. */
const stateQuery = `select pg_is_in_recovery() as standby,
  (select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())::text from pg_stat_activity
     where backend_type = 'startup' and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream', 'RecoveryWalAll')
       and not exists (select from pg_stat_wal_receiver where status = 'streaming')) as end`;

export async function inspectAddress(
  old: OldPrimary,
  address: Address,
  withinMs = connectWithinMs,
): Promise<OldPrimaryState> {
  let client: Client | undefined;
  try {
    client = await connectTo(old, address, maintenanceDatabase, withinMs);
    const { rows } = await client.query<Row>({
      text: stateQuery,
      ...({ query_timeout: withinMs } as object),
    });
    const [{ standby, end } = { standby: false, end: null }] = rows;
    return standby
      ? { kind: "reads", address, end: end === null ? null : parseLsn(end) }
      : { kind: "writes", address };
  } catch (error) {
    const { code, message } = error as { readonly code?: string; readonly message: string };
    if (code === "ECONNREFUSED") return { kind: "ended" };
    // 57P01 to 57P03: it is shutting down or starting up.
    if (["57P01", "57P02", "57P03", "ECONNRESET"].includes(String(code))) return { kind: "changes" };
    // Wrong password, no rule in pg_hba.conf, no such database, too many connections.
    const isRefusal = /^(28|3D|42|53)...$/.test(String(code));
    return { kind: isRefusal ? "refuses" : "silent", because: `${textOf(address)}: ${message}` };
  } finally {
    await client?.end().catch(() => undefined);
  }
}

/** Connects to the address that accepts writes. Rejects with HOLDFAST_PG_UPSTREAM if there is none. */
export async function connectToWriter(
  old: OldPrimary,
): Promise<{ readonly client: Client; readonly address: Address }> {
  const problems: string[] = [];
  for (const address of old.addresses) {
    try {
      const client = await connectTo(old, address);
      const { rows } = await client.query<Row>("select pg_is_in_recovery() as standby");
      if (rows[0]?.standby === false) return { client, address };
      await client.end();
      problems.push(`${textOf(address)} is a standby: name its primary`);
    } catch (error) {
      problems.push(`${textOf(address)}: ${adviceOn(error as Error & { code?: string }, old)}`);
    }
  }
  throw new DatabaseError(
    "HOLDFAST_PG_UPSTREAM",
    `no old primary to replicate from: ${problems.join("; ")}`,
    {
      retryable: true,
    },
  );
}

function adviceOn({ code, message }: Error & { code?: string }, { user }: OldPrimary): string {
  if (code === "ECONNREFUSED")
    return `nothing accepts connections at that address; if PostgreSQL runs, let it listen on that address (listen_addresses in its postgresql.conf, and a restart)`;
  if (code === "28000" && message.includes("pg_hba.conf"))
    return `${message}; add "host all ${user} ADDRESS/32 scram-sha-256" to its pg_hba.conf, with the address of this host, and reload it`;
  if (code === "28P01") return `${message}; give the password in the URL or in PGPASSWORD`;
  return message;
}

/** Checks, without changing anything, that PostgreSQL can run the programs below. */
const canRun = "cat > /dev/null && test -w postmaster.pid && command -v head && command -v sync";

/**
 * With this file, a server starts as a standby, under any manager: no session can write then, not even a superuser's. Only
 * `pg_promote()`, or removing the file, ends that.
 */
const refuse = "cat > /dev/null; : > standby.signal && sync standby.signal .";
const allow = "cat > /dev/null; rm -f standby.signal && sync .";
/** A fast shutdown: it ends all sessions, and sends all WAL to the standbys. */
const stop = `${refuse} && kill -INT "$(head -n 1 postmaster.pid)"`;

const programs = { canRun, refuse, allow, stop } as const;

/** Runs one of the programs above as the old primary's own user. */
export async function runOnOldPrimary(client: Client, what: keyof typeof programs): Promise<void> {
  await client.query(`copy (select 1) to program ${quoteText(programs[what])}`);
}
