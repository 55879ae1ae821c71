/** The contents of PostgreSQL's configuration files, with the reason for each line. */
import { createHash } from "node:crypto";
import { isIP } from "node:net";
import {
  activeActiveRole,
  defaultRole,
  type PostgresConfig,
  readerRole,
  reservedRoles,
} from "../../../../core/model/database/postgres.ts";
import type { Epoch, MemberName } from "../../../../core/model/id.ts";
import { secondLoginOf } from "../../../../core/model/secrets.ts";
import type { Address, DataStore, Member } from "../../../../core/model/topology.ts";
import { localHost } from "../../../../host/network/nat.ts";
import type { Upstream } from "../../../../ports/database.ts";
import { type HotStandbyLimits, type LowSetting, limitsFromSettings } from "../hot-standby-limits.ts";
import { type AdoptedSettings, maintenanceDatabase } from "../storage/adopted-settings.ts";
import { clientTls, type MemberTls, replicatorAccess, serverTls } from "./member-tls.ts";
import { toSafeSettings } from "./safe-settings.ts";

export type Settings = Readonly<Record<string, string>>;

/** Holdfast-managed settings that a reload could change. */
export const enforcedSettings: Settings = {
  fsync: "on",
  full_page_writes: "on",
  synchronous_commit: "on",
  // A primary that restarts by itself would show commits that no standby has confirmed. Its agent decides what happens next.
  restart_after_crash: "off",
  // Stalled recovery is detected from process titles.
  update_process_title: "on",
};

const listenAddresses = (host: string, resolved: ResolvedAddresses) =>
  (resolved.get(host) ?? [host]).join(",");

/** Settings that Holdfast's guarantees depend on. They cannot be changed (`user-settings.ts` says why). */
const managedSettings = (config: ServerConfig, resolved: ResolvedAddresses): Settings => ({
  listen_addresses: listenAddresses(localHost(config.member.address.host), resolved),
  port: String(config.member.address.port),
  unix_socket_directories: config.socketDir,
  unix_socket_permissions: "0700",
  // Names the member in the logs of its peers and in pg_stat_wal_receiver.
  cluster_name: config.member.name,
  ...enforcedSettings,
  hot_standby: "on",
  // Holdfast writes this file, so no other path may be set.
  hba_file: `${config.member.dataDir}/pg_hba.conf`,
});

/** Each may be overridden. The sizes are for tests and small machines: `sized-settings.ts` has those of a host. */
const defaults: Settings = {
  wal_level: "replica",
  // pg_rewind needs this or checksums. Holdfast's own clusters have checksums; adopted ones may lack them.
  wal_log_hints: "on",
  max_connections: "100",
  shared_buffers: "32MB",
  max_wal_senders: "16",
  // The minimum. A primary keeps more while a standby is absent or behind (`wal-retention.ts`).
  wal_keep_size: "256MB",
  max_wal_size: "512MB",
  // How much WAL a slot may hold back, if the free space is unknown (`wal-budget.ts`).
  max_slot_wal_keep_size: "10GB",
  // Replies release waiting commits. An idle standby replies at this interval.
  wal_receiver_status_interval: "1s",
  wal_receiver_timeout: "5s",
  wal_sender_timeout: "5s",
  // No tcp_user_timeout: it also resets a healthy client that reads nothing for that long (tcp(7)). Keepalives detect an idle
  // peer that is gone, and wal_sender_timeout a standby. Clients connect through the gate on this host, which watches them.
  tcp_keepalives_idle: "2",
  tcp_keepalives_interval: "1",
  tcp_keepalives_count: "3",
  // Cancels a statement whose client is gone, and releases its locks, instead of letting it run for hours. A commit that
  // waits for its standbys continues.
  ...(process.platform === "linux" ? { client_connection_check_interval: "1s" } : {}),
  // The longest that a query on a standby may delay replay, and with it a promotion.
  max_standby_streaming_delay: "1s",
  max_standby_archive_delay: "1s",
  checkpoint_timeout: "5min",
  // After a crash PostgreSQL syncs the whole directory before it recovers. File by file, that took 1 s for an empty database.
  ...(process.platform === "linux" ? { recovery_init_sync_method: "syncfs" } : {}),
  log_line_prefix: "%m [%p] %q%u@%d ",
  log_checkpoints: "off",
  password_encryption: "scram-sha-256",
};

/**
 * The libraries that Holdfast depends on. After a package update, a running server may be unable to load the new files. Loading
 * libpqwalreceiver late would also cost each WAL receiver half of its start, just when commits wait for it.
 */
const requiredLibraries = ["libpqwalreceiver", "plpgsql"];

export interface ServerConfig {
  readonly member: Member;
  readonly store: DataStore;
  readonly socketDir: string;
  readonly database: string;
  /** The application's role, or null if the cluster has only its own roles, as an adopted cluster does. */
  readonly appRole: string | null;
  /** Further CIDR ranges from which members replicate, for networks that translate addresses. */
  readonly replicationFrom: readonly string[];
  /** The addresses of clones, which may not replicate (CLONE-3). */
  readonly refusedAddresses?: readonly string[];
  readonly overrides: Settings;
  /** Defaults that fit this host. */
  readonly hostDefaults?: Settings;
  /** The field is absent or null if a version before 0.6 created the data with the default database and role. */
  readonly adopted?: AdoptedSettings | null;
  /** Whether the adopted cluster used TLS, even if this host cannot enable it. */
  readonly hadTls?: boolean;
  /** TLS for replication; absent or null if Holdfast does not manage it. */
  readonly tls?: MemberTls | null;
}

/** Host name of a member -> its addresses, if any were found. */
export type ResolvedAddresses = ReadonlyMap<string, readonly string[]>;

/** The file with the settings that depend on the role. It is included last. */
export const roleFile = "holdfast.role.conf";

/** Defaults that were chosen when the cluster was created. Clones and backups carry the file along; clusters from before 0.5 have none. */
export const defaultsFile = "holdfast.defaults.json";

/** `low`: the limits that a standby has to raise to match its primary. */
export function postgresqlConf(
  config: ServerConfig,
  resolved: ResolvedAddresses = new Map(),
  low: readonly LowSetting[] = [],
): string {
  const managed = managedSettings(config, resolved);
  const userSettings = userSettingsOf(config);
  const preloaded = [...requiredLibraries, userSettings.shared_preload_libraries].filter(Boolean).join(", ");
  const raised: Settings = Object.fromEntries(low.map((each) => [each.name, String(each.needed)]));
  const all = {
    ...defaults,
    ...config.hostDefaults,
    ...userSettings,
    ...raised,
    ...(config.tls && serverTls(config.tls)),
    ...managed,
    shared_preload_libraries: preloaded,
  };
  const lines = Object.entries(all).map(([name, value]) => `${name} = ${quoteSetting(value)}`);
  return `# Written by Holdfast at each start of ${config.member.name}. Make changes in spec.settings of the DataStore.\n${lines.join("\n")}\ninclude '${roleFile}'\n`;
}

/** The configured values of settings that a standby needs at least as high as its primary has them. */
export function configuredLimitsOf(context: {
  readonly conf: ServerConfig;
  readonly binaries: { readonly major: number };
}): HotStandbyLimits {
  return limitsFromSettings({ ...defaults, ...userSettingsOf(context.conf) }, context.binaries.major);
}

/**
 * Whether the user has configured PostgreSQL's certificates in the topology, which every member knows before it has data. The
 * certificates of an adopted cluster apply only where Holdfast has none.
 */
export function isTlsUserManaged({ overrides }: Pick<ServerConfig, "overrides">): boolean {
  return overrides.ssl !== undefined;
}

/** The topology and the agent's options override the settings of an adopted cluster. */
export function userSettingsOf({ adopted, overrides }: ServerConfig): Settings {
  return toSafeSettings({ ...adopted?.settings, ...overrides });
}

export interface RoleSettings {
  /** The connection string of a standby's upstream. The string is empty if there is no upstream. */
  readonly conninfo: string;
  /** The standbys that commits wait for. */
  readonly syncNames: string;
  /** Whether the standby is switching to a new upstream. */
  readonly isChangingUpstream?: boolean;
  /**
   * The standby's physical slot on its upstream (`slot-settings.ts`). The field is empty or absent if the standby has no
   * slot.
   */
  readonly slot?: string;
  /** The standby's slot on a primary that Holdfast does not manage. It only retains WAL. */
  readonly externalPrimarySlot?: string;
}

const immediateReplaySettings = [
  // PostgreSQL would ask the archive before its upstream, and the upstream has all that is needed.
  "restore_command = ''",
  "max_standby_streaming_delay = 0",
  "max_standby_archive_delay = 0",
  "recovery_min_apply_delay = 0",
];

/** The content of the role file. */
export function roleConf({
  conninfo,
  syncNames,
  isChangingUpstream = false,
  externalPrimarySlot,
}: RoleSettings): string {
  // A standby sleeps this long once or twice on its way to a new primary. It followed after 98 ms with 20 ms, and after 117 ms
  // with 50 ms; with the default of 5 s, some promotions took 5.1 s. While its primary is gone and it is not yet detached from
  // it (sealed), each failed attempt starts a process that takes 15 ms of a core, just when CPU is scarce. The first attempt
  // comes at once in any case.
  const retry = isChangingUpstream ? "5ms" : "300ms";
  return [
    `primary_conninfo = ${quoteSetting(conninfo)}`,
    `synchronous_standby_names = ${quoteSetting(syncNames)}`,
    ...(externalPrimarySlot === undefined
      ? []
      : [`primary_slot_name = ${quoteSetting(externalPrimarySlot)}`]),
    `wal_retrieve_retry_interval = ${quoteSetting(retry)}`,
    // The first segment of a new timeline is created while every commit waits. Filling it with zeros takes 20 to 180 ms on a
    // busy disk.
    `wal_init_zero = ${isChangingUpstream ? "off" : "on"}`,
    // A standby that is sealed, promoted or on its way to another primary replays without delay (`replay.ts`). A configured
    // delay applies again once it streams.
    ...(conninfo === "" || isChangingUpstream ? immediateReplaySettings : []),
    "",
  ].join("\n");
}

/** The hosts from which members and the WAL copy connect. */
export function hostsOfMembers({
  members,
  shared,
  walCopy,
}: Pick<DataStore, "members" | "shared" | "walCopy">): readonly string[] {
  const hosts = (shared?.members ?? members).map(({ address }) => address.host);
  return walCopy ? [...hosts, walCopy.host] : hosts;
}

/** Renders pg_hba.conf. IP addresses come first, because PostgreSQL makes two DNS queries for a host name. */
export function hbaConf(
  config: ServerConfig,
  resolved: ResolvedAddresses,
  agentUsers: readonly string[] = [],
): string {
  // With active-active replication, this includes the members in other regions.
  const members = hostsOfMembers(config.store);
  const memberAddresses = [...[...resolved.values()].flat(), ...members].map(hbaAddress);
  // A certificate identifies a peer better than its source address, which changes when its host gains another one.
  const isAnySource = config.tls?.isRequired === true && config.replicationFrom.length === 0;
  const hosts = new Set(isAnySource ? ["all"] : ["samehost", ...memberAddresses, ...config.replicationFrom]);
  // The topology may since have given a clone's address to a member.
  const refused = (config.refusedAddresses ?? [])
    .map(hbaAddress)
    .filter((one) => !memberAddresses.includes(one));
  const { adopted, appRole } = config;
  const [type, method] = replicatorAccess(config.tls);
  const replicator = [...hosts].flatMap((host) => [
    `${type} replication replicator ${host} ${method}`,
    // Over an ordinary connection, the role reads Holdfast's tables and serves pg_rewind.
    `${type} all replicator ${host} ${method}`,
  ]);
  const [, activeActiveMethod] = replicatorAccess(config.tls, true);
  const activeActiveRules = config.store.shared
    ? [
        `local all ${activeActiveRole} scram-sha-256`,
        ...[...hosts].map((host) => `${type} all ${activeActiveRole} ${host} ${activeActiveMethod}`),
      ]
    : [];
  return [
    "# Written by Holdfast at each start. Make changes in spec.hba of the DataStore.",
    // The agent is known by its operating-system user, so a changed password cannot lock it out. Only that user may enter the
    // socket's directory.
    agentUsers.length === 0 ? "local all holdfast scram-sha-256" : `local all holdfast peer map=${agentMap}`,
    `local all ${readerRole} peer map=${agentMap}`,
    // Clients connect through the gate, which runs beside the member (LEASE-7). Databases that the topology names follow below.
    ...(appRole === null || config.database === maintenanceDatabase
      ? []
      : [
          `host ${quoteName(config.database)} ${quoteName(appRole)},${quoteName(secondLogin(appRole))} samehost scram-sha-256`,
        ]),
    ...refused.map((address) => `host replication replicator ${address} reject`),
    ...replicator,
    ...activeActiveRules,
    ...(adopted && adopted.superuser !== "holdfast"
      ? [`local all ${quoteName(adopted.superuser)} peer map=${agentMap}`]
      : []),
    ...rulesForDeclared(config.store),
    ...userRules([...(config.store.hba ?? []), ...(adopted?.hba ?? [])]),
    "",
  ].join("\n");
}

/** These clients connect through the gate too. The database itself decides what a role may do in it. */
function rulesForDeclared({ databases, roles }: PostgresConfig): readonly string[] {
  const databaseList = (databases ?? []).map(({ name }) => quoteName(name)).join(",");
  return [
    ...(databaseList === "" ? [] : [`host ${databaseList} +${defaultRole} samehost scram-sha-256`]),
    ...(roles ?? [])
      .filter(({ name, login }) => login && name !== defaultRole)
      .map(
        ({ name }) => `host all ${quoteName(name)},${quoteName(secondLoginOf(name))} samehost scram-sha-256`,
      ),
  ];
}

/** PostgreSQL uses the first rule that matches. So no later rule can admit a client as an agent or a member. */
function userRules(rules: readonly string[]): readonly string[] {
  if (rules.length === 0) return [];
  return [`host all,replication ${reservedRoles.join(",")} all reject`, ...rules];
}

/** The application's second login role, for the time in which services move to a new password (`passwords.ts`). */
export const secondLogin = secondLoginOf;

const agentMap = "holdfast_agent";

/** `users`: the operating-system users that agents run as. */
export function identConf(users: readonly string[], adopted: AdoptedSettings | null = null): string {
  const superuser = adopted && adopted.superuser !== "holdfast" ? [quoteName(adopted.superuser)] : [];
  const roles = ["holdfast", readerRole, ...superuser];
  const agentMappings = users.flatMap((user) =>
    roles.map((role) => `${agentMap} ${quoteName(user)} ${role}`),
  );
  return [...agentMappings, ...(adopted?.ident ?? [])].map((line) => `${line}\n`).join("");
}

function hbaAddress(host: string): string {
  const kind = isIP(host);
  if (kind === 0) return host;
  return kind === 4 ? `${host}/32` : `${host}/128`;
}

/**
 * A replica's application_name. It is unique per member and epoch, because a second replica with the same name would silently
 * count towards the quorum. PostgreSQL ignores case and truncates names at 63 bytes, so a digest keeps such names apart.
 */
export function standbyName(member: MemberName, epoch: Epoch): string {
  const sanitized = member.toLowerCase().replace(/[^a-z0-9_-]/g, "_");
  if (sanitized === member && sanitized.length <= 40) return `${sanitized}_e${epoch}`;
  const digest = createHash("sha256").update(member).digest("hex").slice(0, 8);
  return `${sanitized.slice(0, 40)}_${digest}_e${epoch}`;
}

/** A `synchronous_standby_names` that blocks all commits. No standby has this name: standbyName always ends in an epoch of digits. */
export const blockAllCommitsNames = `ANY 1 ("holdfast_frozen_by_agent")`;

/** The application_name of the connection that releases commits during a checkpoint (`commit-bridge.ts`). */
export const bridgeName = "holdfast_commit_bridge";
export const bridgeSyncNames = `"${bridgeName}"`;

/** Any process may have read the name of the bridge by chance (BRIDGE-2). */
export const namesNoStandby = (syncNames: string): boolean =>
  syncNames === "" || syncNames === bridgeSyncNames;

export function syncStandbyNamesFor(quorum: {
  readonly epoch: Epoch;
  readonly acknowledgements: number;
  readonly standbys: readonly MemberName[];
}): string {
  if (quorum.acknowledgements === 0) return "";
  const names = quorum.standbys.map((member) => `"${standbyName(member, quorum.epoch)}"`);
  return `ANY ${quorum.acknowledgements} (${names.join(", ")})`;
}

export interface UpstreamAddresses {
  /** An address to try first, which exists only for a short time. */
  readonly preferred: Address | null;
  /**
   * The resolved addresses of the upstream. Otherwise libpq would query DNS for each connection, which cannot be interrupted
   * and would delay a seal. If the address changes, it is resolved again when the standby is next pointed at an upstream.
   */
  readonly resolved: readonly string[];
}

export function conninfo(
  config: Pick<ServerConfig, "member" | "hadTls" | "overrides" | "tls">,
  upstream: Upstream,
  passFile: string,
  { preferred, resolved }: UpstreamAddresses = { preferred: null, resolved: [] },
): string {
  const { member, tls } = config;
  const { host, port } = upstream.address;
  const hostaddrs = resolved.length === 0 ? [""] : resolved;
  const candidates = [
    ...(preferred ? [{ ...preferred, hostaddr: "" }] : []),
    ...hostaddrs.map((hostaddr) => ({ host, port, hostaddr })),
  ];
  return conninfoText({
    host: candidates.map((candidate) => candidate.host).join(","),
    port: candidates.map((candidate) => candidate.port).join(","),
    ...(resolved.length === 0
      ? {}
      : { hostaddr: candidates.map((candidate) => candidate.hostaddr).join(",") }),
    user: "replicator",
    passfile: passFile,
    application_name: standbyName(member.name, upstream.epoch),
    // libpq treats values below 2 as 2. A silent upstream must not delay a promotion until TCP gives up.
    connect_timeout: "2",
    ...keepaliveParameters,
    gssencmode: "disable",
    // An SSLRequest to a server without TLS costs a round trip, just when commits wait for this standby.
    ...(tls ? clientTls(tls) : { sslmode: isTlsUserManaged(config) || config.hadTls ? "prefer" : "disable" }),
  });
}

/** Parameters of libpq that detect a lost peer within 5 s. TCP's own limit is two hours. */
export const keepaliveParameters = {
  tcp_user_timeout: "5000",
  keepalives_idle: "2",
  keepalives_interval: "1",
  keepalives_count: "3",
} as const;

/** The keepalive delay for Node.js sockets, which then send a probe each second, ten at most. */
export const keepAliveAfterMs = 2000;

export function conninfoText(parameters: Readonly<Record<string, string>>): string {
  return Object.entries(parameters)
    .map(([name, value]) => `${name}='${value.replace(/['\\]/g, "\\$&")}'`)
    .join(" ");
}

export function quoteSetting(value: string): string {
  return `'${value.replace(/'/g, "''").replace(/\\/g, "\\\\").replace(/\n/g, "\\n")}'`;
}

function quoteName(name: string): string {
  return `"${name.replace(/"/g, '""')}"`;
}
