/** Inspects a primary on another host that a member is to copy: its contents, and what prevents the copy or the handover. */

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import { dirname, join } from "node:path";
import type { Client } from "pg";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import type { Address, Member } from "../../../core/model/topology.ts";
import { DatabaseError } from "../database-error.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import { findOsUser, type OsUser } from "../server/os-user.ts";
import { findBinaries } from "../server/process/binaries.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { slotOf } from "../server/settings/slot-settings.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { requireNoForeignFiles } from "../server/storage/directory-checks.ts";
import { type Handover, type OldPrimary, readHandover } from "../server/storage/handover.ts";
import { markerFile } from "../server/storage/member-file.ts";
import { findAgentUser, findHostObstacles, stateDirectoryOf } from "./adopt.ts";
import { freeBytesIn, type Obstacle } from "./cluster-obstacles.ts";
import {
  addressesOf,
  connectTo,
  connectToWriter,
  isTlsOptional,
  psqlFor,
  runOnOldPrimary,
  textOf,
  tlsOf,
} from "./old-primary.ts";
import { type Survey, surveyConnection } from "./survey.ts";

export interface RemoteInspection {
  readonly account: OsUser;
  readonly handover: Handover;
  readonly address: Address;
  readonly survey: Survey;
  /** Obstacles to the handover that do not prevent replication. */
  readonly later: readonly Obstacle[];
  /** Where the member's cancelled standby of another cluster will be moved, or null if it has none. */
  readonly keepsIn: string | null;
}

/** Marks the role that the copies' agents log in as. */
export const roleComment = "Holdfast copies this cluster: holdfast adopt --cancel removes the role";

/** Rejects with DatabaseError if the old primary cannot be inspected. Changes nothing. */
export async function inspectRemotePrimary(request: {
  readonly member: Member;
  readonly from: OldPrimary;
  readonly runAs?: string | undefined;
}): Promise<RemoteInspection> {
  const { member } = request;
  const user = process.getuid?.() === 0 ? await findAgentUser() : null;
  const account = findOsUser(request.runAs ?? (user === "root" ? undefined : (user ?? undefined)));
  const { client, address } = await connectToWriter(request.from);
  try {
    const facts = await findFacts(client);
    // Later connections use TLS exactly if this one does.
    const { tls } = request.from;
    const sslmode = facts.tls ? "require" : "disable";
    const from = { ...request.from, tls: isTlsOptional(tls) ? { ...tls, sslmode } : tls };
    const psql = psqlFor(from, address);
    if (!facts.superuser)
      throw new DatabaseError(
        "HOLDFAST_PG_STATE",
        `${from.user} is not a superuser of ${textOf(address)}: name one in --from, or run there: ${psql} -c 'alter role "${from.user}" superuser'`,
      );
    const survey = await surveyConnection(
      {
        major: facts.major,
        superuser: from.user,
        psql,
        isElsewhere: true,
        connect: (database) => connectTo(from, address, database),
      },
      member,
    );
    const bytes = survey.databases.reduce((sum, one) => sum + one.bytes, 0);
    const obstacles = [
      ...survey.obstacles,
      ...findServerObstacles(facts, member, psql),
      ...(await findAccessObstacles(from, address, facts, psql)),
      ...(await findLocalObstacles(member, facts.major, bytes, account)),
      ...findOtherCopy(member, facts),
    ];
    const keepsIn = isCopyOfOther(member, facts) ? freeNameFor(member.dataDir) : null;
    const notes = [
      ...survey.notes,
      ...notesOn(facts, psql),
      ...(keepsIn === null
        ? []
        : [`${member.dataDir} contains data of another cluster, which will be moved to ${keepsIn}`]),
    ];
    const { major, patroni, autoFailover } = facts;
    return {
      account,
      address,
      handover: {
        schema: 1,
        phase: "following",
        runAs: account.name,
        from,
        major,
        brings: survey.brings,
        manager: patroni ? "Patroni" : autoFailover ? "pg_auto_failover" : "",
        fencedAt: null,
        stop: "agent",
        problem: "",
      },
      survey: { ...survey, obstacles, notes },
      later: await findRestartRisks(client, facts),
      keepsIn,
    };
  } finally {
    await client.end();
  }
}

/** The member copied another cluster before. */
function isCopyOfOther({ dataDir }: Member, { systemId }: Facts): boolean {
  const own = readControlFile(dataDir)?.systemId;
  return own !== undefined && own !== systemId;
}

function findOtherCopy(member: Member, facts: Facts): readonly Obstacle[] {
  const before = readHandover(stateDirectoryOf(member));
  if (before === null || before.phase === "cancelled" || !isCopyOfOther(member, facts)) return [];
  return [
    {
      what: `${member.name} replicates from another cluster, that of ${addressesOf(before.from)}`,
      command: "holdfast adopt ... --cancel",
    },
  ];
}

function freeNameFor(dataDir: string): string {
  for (let number = 1; ; number++) {
    const path = `${dataDir}.before${number === 1 ? "" : `-${number}`}`;
    if (!existsSync(path)) return path;
  }
}

interface LogicalSlot {
  readonly name: string;
  readonly database: string;
  /** `pgoutput`: subscriptions of PostgreSQL use it, and some other consumers. */
  readonly plugin: string;
  /** The consumer's application name, such as a subscription's name. Null if none is connected. */
  readonly consumer: string | null;
  readonly address: string | null;
}

interface Facts {
  readonly systemId: string;
  readonly major: number;
  readonly superuser: boolean;
  readonly tls: boolean;
  readonly walLevel: string;
  readonly senders: number;
  readonly sendersUsed: number;
  readonly slots: number;
  readonly slotNames: readonly string[];
  /** Logical slots, whose consumers read changes. */
  readonly logicalSlots: readonly LogicalSlot[];
  readonly keepsAll: boolean;
  /** The comment on the role `holdfast`, or null. */
  readonly role: string | null;
  readonly hasRole: boolean;
  readonly hbaFile: string;
  readonly cluster: string;
  readonly patroni: boolean;
  readonly autoFailover: boolean;
}

async function findFacts(client: Client): Promise<Facts> {
  const { rows } = await client.query<Omit<Facts, "patroni" | "autoFailover" | "hbaFile">>(
    `select current_setting('server_version_num')::int / 10000 as major,
       (select system_identifier::text from pg_control_system()) as "systemId",
       (select rolsuper from pg_roles where rolname = current_user) as superuser,
       coalesce((select ssl from pg_stat_ssl where pid = pg_backend_pid()), false) as tls,
       current_setting('wal_level') as "walLevel",
       current_setting('max_wal_senders')::int as senders,
       (select count(*)::int from pg_stat_replication) as "sendersUsed",
       current_setting('max_replication_slots')::int as slots,
       coalesce((select array_agg(slot_name::text) from pg_replication_slots), '{}') as "slotNames",
       coalesce((select json_agg(json_build_object('name', slot_name, 'database', database, 'plugin', plugin,
           'consumer', application_name, 'address', host(client_addr)) order by slot_name)
         from pg_replication_slots left join pg_stat_replication on pid = active_pid
         where slot_type = 'logical' and not temporary), '[]') as "logicalSlots",
       current_setting('max_slot_wal_keep_size') = '-1' as "keepsAll",
       exists (select from pg_roles where rolname = 'holdfast') as "hasRole",
       (select shobj_description(oid, 'pg_authid') from pg_roles where rolname = 'holdfast') as role,
       current_setting('cluster_name') as cluster`,
  );
  const [facts] = rows;
  if (facts === undefined) throw new Error("a query without FROM has one row");
  if (!facts.superuser) return { ...facts, hbaFile: "", patroni: false, autoFailover: false };
  const { rows: files } = await client.query<Pick<Facts, "patroni" | "autoFailover" | "hbaFile">>(
    `select current_setting('hba_file') as "hbaFile",
       (pg_stat_file('patroni.dynamic.json', true)).size is not null as patroni,
       (pg_stat_file('postgresql-auto-failover.conf', true)).size is not null as "autoFailover"`,
  );
  return { ...facts, ...(files[0] as Pick<Facts, "patroni" | "autoFailover" | "hbaFile">) };
}

/** A copy needs one connection for itself, and for some time another for its WAL. */
const sendersNeeded = 2;

function findServerObstacles(facts: Facts, member: Member, psql: string): readonly Obstacle[] {
  const { walLevel, senders, sendersUsed, slots, slotNames, hasRole, role } = facts;
  const found: Obstacle[] = [];
  const isOurs = slotNames.includes(slotOf(member.name));
  const set = (name: string, value: string | number) =>
    facts.patroni
      ? `patronictl edit-config ${facts.cluster} --force --pg ${name}=${value} && patronictl restart ${facts.cluster} --force`
      : `${psql} -c "alter system set ${name} = ${value}", and restart it`;
  if (walLevel === "minimal")
    found.push({
      what: "its wal_level is minimal, which does not allow replication",
      command: set("wal_level", "replica"),
    });
  if (!isOurs && senders - sendersUsed < sendersNeeded)
    found.push({
      what: `it allows ${senders} replication connections (max_wal_senders), ${sendersUsed} are in use, and a standby needs ${sendersNeeded}`,
      command: set("max_wal_senders", sendersUsed + sendersNeeded + 6),
    });
  if (!isOurs && slots <= slotNames.length)
    found.push({
      what: `all its ${slots} replication slots are in use (max_replication_slots), and a standby needs one, so that no WAL is removed too early`,
      command: set("max_replication_slots", slots + 6),
    });
  if (hasRole && role !== roleComment)
    found.push({
      what: "it has a role holdfast, but Holdfast needs its own role of that name",
      command: `${psql} -c 'alter role holdfast rename to holdfast_before'`,
    });
  return found;
}

async function findAccessObstacles(
  from: OldPrimary,
  address: Address,
  { hbaFile, patroni, cluster, senders, sendersUsed }: Facts,
  psql: string,
): Promise<readonly Obstacle[]> {
  // The server would refuse everybody, whatever its rules say.
  if (senders <= sendersUsed) return [];
  const target = {
    address,
    user: from.user,
    password: from.password,
    database: maintenanceDatabase,
    ssl: tlsOf(from),
    timeoutMs: 5000,
  };
  try {
    const connection = await ReplicationConnection.open(target, "physical", AbortSignal.timeout(10_000));
    connection.close();
    return [];
  } catch (error) {
    const { message, cause } = error as Error;
    const host = hostWithoutRule(cause as (Error & { readonly code?: string }) | undefined);
    if (host === undefined)
      return [{ what: message, command: `${psql} -c 'select * from pg_hba_file_rules'` }];
    const rule = `host replication ${from.user} ${host}/${host.includes(":") ? 128 : 32} scram-sha-256`;
    return [
      {
        what: `its pg_hba.conf does not let ${from.user} replicate from ${host}`,
        command: patroni
          ? `put "${rule}" first in postgresql.pg_hba of Patroni's configuration on its hosts, and run: patronictl reload ${cluster} --force`
          : `ssh ${address.host} "sudo sed -i --follow-symlinks '1i ${rule}' ${hbaFile}" && ${psql} -c 'select pg_reload_conf()'`,
      },
    ];
  }
}

/**
 * Extracts the client address from a "no pg_hba.conf entry" error (28000), whose message may be localized.
 */
function hostWithoutRule(error: (Error & { readonly code?: string }) | undefined): string | undefined {
  if (error?.code !== "28000") return undefined;
  return error.message.match(/[\da-f.:]+/gi)?.find((word) => isIP(word) !== 0);
}

/** Room for WAL beside the data. */
const spareRatio = 1.1;

async function findLocalObstacles(
  member: Member,
  major: number,
  bytes: number,
  account: OsUser,
): Promise<readonly Obstacle[]> {
  const before = readHandover(stateDirectoryOf(member));
  // The member's existing standby is running or will be started.
  if (before !== null && before.phase !== "cancelled") return [];
  const { dataDir, name } = member;
  const found: Obstacle[] = [...(await findHostObstacles(member, null, account))];
  await findBinaries({ account, major }).catch((error: Error) =>
    found.push({
      what: `a standby of PostgreSQL ${major} needs that version's binaries on this host: ${error.message}`,
      command: `apt-get install postgresql-${major}`,
    }),
  );
  if (before === null || !(await hasCopyOf(member)))
    await requireNoForeignFiles(dataDir, name).catch((error: Error) =>
      found.push({ what: error.message, command: `mv ${dataDir} ${dataDir}.before` }),
    );
  const freeBytes = await freeBytesIn(dataDir);
  if (freeBytes !== null && freeBytes < bytes * spareRatio)
    found.push({
      what: `its data takes ${describeSize(bytes)}, and the disk of ${dataDir} has free space for ${describeSize(freeBytes)}`,
      command: `df -h ${dirname(dataDir)}`,
    });
  return found;
}

/** Whether the data is still the copy that was cancelled: an operator may have put another cluster there. */
async function hasCopyOf({ name, dataDir }: Member): Promise<boolean> {
  const text = await readFile(join(dataDir, markerFile), "utf8").catch(() => "{}");
  return (JSON.parse(text) as { readonly member?: string }).member === name;
}

function notesOn({ keepsAll, logicalSlots }: Facts, psql: string): readonly string[] {
  const slots = notesOnSlots(logicalSlots);
  if (!keepsAll) return slots;
  return [
    ...slots,
    `while a standby is disconnected, the old primary keeps all WAL for it, until its disk is full; to limit that: ${psql} -c "alter system set max_slot_wal_keep_size = '10GB'" -c 'select pg_reload_conf()'`,
  ];
}

/** Describes the handover's effect on logical replication consumers. */
export async function noteOnConsumers(client: Client): Promise<readonly string[]> {
  const { logicalSlots } = await findFacts(client);
  return notesOnSlots(logicalSlots);
}

/**
 * A new slot starts at its creation, so its consumer would miss the writes between the handover and that
 * moment.
 */
function notesOnSlots(slots: readonly LogicalSlot[]): readonly string[] {
  if (slots.length === 0) return [];
  return [
    `logical replication slots are not carried over (${slots.map(({ name }) => name).join(", ")}): leave their consumers connected until the handover, so that they get everything. Afterwards each needs a new slot, through an edge, and a new copy of its tables, because a new slot lacks what was written before it`,
    ...slots.map(({ name, database, plugin, consumer, address }) => {
      const who =
        consumer === null
          ? "it has no consumer now"
          : `read by ${consumer}${address ? ` at ${address}` : ""}`;
      const subscription = quoteIdentifier(consumer ?? name);
      const how =
        plugin === "pgoutput"
          ? `; if the consumer is a subscription, run on the subscriber: alter subscription ${subscription} disable; alter subscription ${subscription} set (slot_name = none); drop subscription ${subscription}; then empty its tables, and create it again`
          : "";
      return `slot ${name} (database ${database}, ${plugin}): ${who}${how}`;
    }),
  ];
}

/** Finds managers that could restart the old primary or promote another server. */
export async function findRestartRisks(client: Client, facts?: Facts): Promise<readonly Obstacle[]> {
  const { patroni, autoFailover, cluster } = facts ?? (await findFacts(client));
  if (autoFailover)
    return [
      {
        what: "pg_auto_failover would start the old primary again, or promote another node",
        command:
          'stop pg_autoctl on all its nodes, standbys first: holdfast adopt ... --finish --stop-command "..."',
      },
    ];
  const canRun = await runOnOldPrimary(client, "canRun").then(
    () => "",
    (error: Error) => error.message,
  );
  if (canRun !== "")
    return [
      {
        what: `the old primary cannot be stopped through SQL (${canRun})`,
        command: 'holdfast adopt ... --finish --stop-command "ssh OLD-HOST sudo systemctl stop postgresql"',
      },
    ];
  if (!patroni) return [];
  const { rows } = await client.query<{ paused: boolean }>(
    "select coalesce((pg_read_file('patroni.dynamic.json')::json ->> 'pause')::boolean, false) as paused",
  );
  if (rows[0]?.paused) return [];
  return [
    {
      what: "Patroni would start the old primary again, or promote another member",
      command: `patronictl pause ${cluster} --wait`,
    },
  ];
}
