/** Chooses the member to copy a backup from: the nearest intact standby that streams, or else the primary. */

import { setTimeout as sleep } from "node:timers/promises";
import type { SourceFacts } from "../../../core/archive/incremental.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { hostOf } from "../../../core/model/hosts.ts";
import type { Member } from "../../../core/model/topology.ts";
import type { Credentials } from "../../../host/trust/credentials.ts";
import { DatabaseError } from "../database-error.ts";
import { ReplicationConnection, type ReplicationTarget } from "../replication/replication.ts";
import { isRefusedLogin } from "../server/passwords.ts";
import { requireHoldfastSchema } from "../server/schema-owner.ts";
import { readPassFile } from "../server/settings/pass-file.ts";
import { isWrongDatabase, loginDatabases } from "../server/storage/adopted-settings.ts";

export interface Source extends SourceFacts {
  readonly member: Member;
  readonly target: ReplicationTarget;
  readonly role: "primary" | "standby";
  readonly epoch: number;
  readonly systemId: string;
  readonly position: Lsn;
  readonly hasChecksumFailures: boolean;
}

export interface SourceRequest {
  readonly members: readonly Member[];
  /** A standby on this host, or else in its region, is preferred, so that the copy uses no link between regions. */
  readonly region: string;
  /** If omitted, a standby is preferred. */
  readonly onlyPrimary?: boolean;
  readonly password: string;
  readonly database: string;
  /** Omitted if this host has no certificates, and speaks plain text. */
  readonly tls?: BackupTls | undefined;
}

export interface BackupTls {
  /** A member's TLS credentials. */
  readonly credentials: Credentials;
  /** Every process speaks TLS: nothing is copied in plain text. */
  readonly isRequired: boolean;
  /**
   * Whether operators gave PostgreSQL their own certificates (`ssl`). Their CA is unknown here, so TLS is
   * used without verification.
   */
  readonly isTheirs: boolean;
}

const timeoutMs = 3000;

/** The given password, or the one that a member on this host uses. During a password change, the old one is still valid. */
async function passwordInForce(request: SourceRequest, signal: AbortSignal): Promise<string> {
  const used = request.members.flatMap(({ dataDir }) => {
    try {
      return readPassFile(`${dataDir}.holdfast/pgpass`) ?? [];
    } catch {
      // The file belongs to another user, so the given password has to do.
      return [];
    }
  });
  const [other] = used.filter((password) => password !== request.password);
  if (other === undefined) return request.password;
  const tries = request.members.map(async ({ address }) => {
    const target = { address, password: request.password, database: request.database, timeoutMs };
    const refused = (error: Error) => isRefusedLogin(error.cause);
    return openTo(target, request.tls, signal).then(({ connection }) => {
      connection.close();
      return false;
    }, refused);
  });
  return (await Promise.all(tries)).includes(true) ? other : request.password;
}

/** Runs `copy` on the best source, and on the next one if PostgreSQL finds damaged pages. `onDamage` gets the name of such a member. */
export async function copyFromIntactSource<T>(
  request: SourceRequest,
  copy: (source: Source) => Promise<T>,
  onDamage: (member: string) => void,
  signal: AbortSignal,
): Promise<T> {
  const damaged: string[] = [];
  for (;;) {
    const source = await findSource(request, signal, damaged);
    try {
      return await copy(source);
    } catch (error) {
      if (!isDataCorrupted(error)) throw error;
      damaged.push(source.member.name);
      onDamage(source.member.name);
      // A backup is named after the second in which it starts.
      await sleep(1000, undefined, { signal });
    }
  }
}

export const describeDamage = (member: string) => `${member} is damaged: pages failed their checksum`;

function isDataCorrupted(error: unknown): boolean {
  return (
    error instanceof Error && (("code" in error && error.code === "XX001") || isDataCorrupted(error.cause))
  );
}

/** Asks all members at once. Rejects with HOLDFAST_BACKUP_NO_SOURCE and the response of each member. */
export async function findSource(
  request: SourceRequest,
  signal: AbortSignal,
  damaged: readonly string[] = [],
): Promise<Source> {
  const password = await passwordInForce(request, signal);
  const asked = await Promise.all(
    request.members.map((member) => ask({ ...request, password }, member, signal)),
  );
  signal.throwIfAborted();
  const answered = asked.filter((one) => typeof one !== "string");
  // A member of an earlier epoch is still on its way to the current primary, or was left behind.
  const epoch = Math.max(...answered.map((one) => one.epoch));
  const here = request.members.find((member) => hostOf(member) === request.region);
  const rank = ({ member, role, hasChecksumFailures }: Source) => {
    if (hasChecksumFailures) return 4;
    if (role === "primary") return 3;
    if (member === here) return 0;
    return member.region === (here?.region ?? request.region) ? 1 : 2;
  };
  const [best] = answered
    .filter((one) => one.epoch === epoch && (one.role === "primary" || !request.onlyPrimary))
    .filter(({ member }) => !damaged.includes(member.name))
    .sort((a, b) => rank(a) - rank(b) || b.position - a.position);
  const [oldestVersion = ""] = answered
    .filter(({ systemId }) => systemId === best?.systemId)
    .map((one) => one.oldestVersion)
    .sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  if (best) return { ...best, oldestVersion };
  const reasons = [...damaged.map(describeDamage), ...asked.filter((one) => typeof one === "string")];
  throw new DatabaseError(
    "HOLDFAST_BACKUP_NO_SOURCE",
    `there is no member to back up: ${reasons.join("; ")}`,
    { retryable: true },
  );
}

/** Over TLS if this host has a certificate; in plain text only to a member that speaks no TLS yet. `target`: as it was reached. */
async function openTo(
  target: ReplicationTarget,
  tls: BackupTls | undefined,
  signal: AbortSignal,
): Promise<{ readonly connection: ReplicationConnection; readonly target: ReplicationTarget }> {
  const open = async (one: ReplicationTarget) => ({
    connection: await ReplicationConnection.open(one, "database", signal),
    target: one,
  });
  if (tls === undefined) return open(target);
  const secure = tls.isTheirs ? { ssl: { rejectUnauthorized: false } } : { tls: tls.credentials };
  return open({ ...target, ...secure }).catch((error: Error) => {
    if (tls.isRequired || !/does not support SSL/.test(error.message)) throw error;
    return open(target);
  });
}

/**
 * Returns the source, or why the member cannot be the source. `databases`: where to look for Holdfast's
 * tables, in this order (CANARY-1).
 */
async function ask(
  request: SourceRequest,
  member: Member,
  signal: AbortSignal,
  [database = "", ...others]: readonly string[] = loginDatabases(request.database),
): Promise<Source | string> {
  const { password } = request;
  const within = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
  let connection: ReplicationConnection | null = null;
  try {
    const wanted = { address: member.address, password, database, timeoutMs };
    const opened = await openTo(wanted, request.tls, within);
    const { target } = opened;
    connection = opened.connection;
    const { systemId, position } = await connection.identify();
    const [row] = await connection.sql(
      `${requireHoldfastSchema} select pg_is_in_recovery() as standby, exists (select from pg_stat_wal_receiver) as streams,
       (select epoch from holdfast.epoch) as epoch, exists (select from pg_stat_database where 0 < checksum_failures) as damaged,
       current_setting('server_version_num') as version, current_setting('data_checksums') as checksums, current_setting('block_size') as page`,
    );
    const role = row?.standby === true ? "standby" : "primary";
    if (role === "standby" && row?.streams !== true)
      return `${member.name} is a standby at ${formatLsn(position)} without a primary`;
    return {
      member,
      target,
      role,
      epoch: Number(row?.epoch ?? 0),
      systemId,
      position,
      hasChecksumFailures: row?.damaged === true,
      oldestVersion: `${Math.floor(Number(row?.version) / 10_000)}.${Number(row?.version) % 10_000}`,
      hasChecksums: row?.checksums === "on",
      pageBytes: Number(row?.page),
    };
  } catch (error) {
    const { cause = error } = error as Error;
    const isOther = isWrongDatabase(cause) || isRefusedLogin(cause);
    if (isOther && 0 < others.length) return ask(request, member, signal, others);
    if (within.aborted) return `${member.name} did not answer within ${timeoutMs / 1000} s`;
    return `${member.name}: ${error instanceof Error ? error.message : error}`;
  } finally {
    connection?.close();
  }
}
