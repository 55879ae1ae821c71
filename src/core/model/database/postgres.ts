/** The PostgreSQL configuration of a data store, and the settings that Holdfast reserves for itself. */

/** The desired configuration. A field is absent if the topology omits it. */
export interface PostgresConfig {
  /** Settings for every member, by lower-case name. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Libraries that PostgreSQL loads at its start, besides those of Holdfast. */
  readonly preload?: readonly string[];
  /** Lines of `pg_hba.conf`, placed after Holdfast's own. */
  readonly hba?: readonly string[];
  /** Missing databases, roles and extensions are created; existing ones are not changed. Default: `orders`. */
  readonly databases?: readonly DatabaseSpec[];
  /** The roles to create. The default is `app`. */
  readonly roles?: readonly RoleSpec[];
  /** Applies only to new clusters. `initialize.ts` chooses the default. */
  readonly locale?: LocaleSpec;
}

export interface DatabaseSpec {
  readonly name: string;
  readonly owner: string;
  readonly extensions: readonly string[];
}

/** A role to create. Its password is in the secrets directory. */
export interface RoleSpec {
  readonly name: string;
  readonly login: boolean;
  /** Roles whose privileges it inherits. */
  readonly memberOf: readonly string[];
  /** The role's connection limit. If absent, the current limit stays. */
  readonly connectionsMax?: number;
}

export interface LocaleSpec {
  readonly provider: "builtin" | "icu" | "libc";
  readonly name: string;
}

/** The database of a cluster whose topology names none. Holdfast keeps a table in it. */
export const defaultDatabase = "orders";
/** The application's role in a cluster whose topology names none. It also owns databases without another owner. */
export const defaultRole = "app";

/** Whether a new cluster gets the default database and the default role. */
export function defaultsOf({ databases, roles }: PostgresConfig): {
  readonly hasDatabase: boolean;
  readonly hasRole: boolean;
} {
  const isOwner = databases === undefined || databases.some(({ owner }) => owner === defaultRole);
  return {
    hasDatabase: databases === undefined || databases.some(({ name }) => name === defaultDatabase),
    hasRole: isOwner || roles === undefined || roles.some(({ name }) => name === defaultRole),
  };
}
/** A restricted role for the data checks of plans, created on first use. */
export const readerRole = "holdfast_reader";

/** A restricted role for active-active replication. */
export const activeActiveRole = "holdfast_shared";

/** Roles that are Holdfast's own. */
export const reservedRoles: readonly string[] = ["holdfast", "replicator", readerRole, activeActiveRole];

/**
 * The hot standby settings, which must be at least as high on a standby as on its primary. Otherwise its replay pauses, and it
 * cannot be promoted without a restart ("Administrator's Overview" in PostgreSQL's chapter on hot standby).
 */
export const hotStandbySettingNames = [
  "max_connections",
  "max_worker_processes",
  "max_wal_senders",
  "max_prepared_transactions",
  "max_locks_per_transaction",
] as const;

/** A server's current values of the hot standby settings, and those that it would start with as a primary. */
export interface HotStandbySettings {
  readonly has: Readonly<Record<string, number>>;
  /** The values that the server would start with as a primary, where they differ from `has`. */
  readonly wants?: Readonly<Record<string, number>> | undefined;
}

/** A changed setting that takes effect at the next restart. */
export interface PendingSetting {
  readonly name: string;
  /** The running value. */
  readonly is: string;
  /** The configured value, or null if the setting returns to PostgreSQL's default. */
  readonly will: string | null;
}

/** Settings that users may not change, each with the reason: safety depends on them, or the topology determines them. */
const managedSettings: Readonly<Record<string, string>> = {
  listen_addresses: "the value is derived from the member's address in the topology",
  port: "the value is derived from the member's address in the topology",
  unix_socket_directories: "the agent expects the socket in the directory that Holdfast sets",
  unix_socket_permissions: "only its agent may use the socket",
  cluster_name: "it is the member's name",
  data_directory: "it is the member's dataDir in the topology",
  config_file: "Holdfast generates this file",
  hba_file: "Holdfast generates this file",
  ident_file: "Holdfast generates this file",
  include: "Holdfast writes the file: list the individual settings instead",
  include_dir: "Holdfast writes the file: list the individual settings instead",
  include_if_exists: "Holdfast writes the file: list the individual settings instead",
  fsync: "without it a power cut corrupts the member's data",
  full_page_writes: "without it a power cut corrupts the member's data",
  synchronous_commit: "a write would be acknowledged before a standby has it",
  synchronous_standby_names: "the synchronous standbys change with the available members",
  hot_standby: "the agent cannot query a standby that accepts no connections",
  restart_after_crash: "the agent decides whether to restart after a crash",
  primary_conninfo: "a standby's upstream changes with the primary",
  primary_slot_name: "a standby's upstream changes with the primary",
  wal_retrieve_retry_interval: "a longer interval would delay every change of primary",
  ...Object.fromEntries(
    ["", "_inclusive", "_lsn", "_name", "_time", "_timeline", "_xid", "_action"].map((suffix) => [
      `recovery_target${suffix}`,
      "a standby would stop replicating at that target",
    ]),
  ),
};

/** Returns why a user may not choose this setting, or an empty string. Names are case-insensitive. */
export function managedSettingReason(name: string, value = ""): string {
  const lowerName = name.toLowerCase();
  if (Object.hasOwn(managedSettings, lowerName)) return `Holdfast sets it: ${managedSettings[lowerName]}`;
  return lowerName === "wal_level" && value.toLowerCase() === "minimal"
    ? "no standby could replicate: use replica or logical"
    : "";
}

/** Returns why the setting would break the configuration file's syntax, or an empty string. */
export function settingSyntaxError(name: string, value: string): string {
  if (/\p{Cc}/u.test(value)) return "its value contains a control character, such as a line feed";
  if (/^[a-z_][\w$]*(\.[a-z_][\w$]*)*$/i.test(name)) return "";
  const corrected = name.replaceAll("-", "_");
  return corrected === name ? "this is not a valid setting name" : `write it as ${corrected}`;
}

const hbaTypes = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"];
const hbaMethods = [
  "trust",
  "reject",
  "scram-sha-256",
  "md5",
  "password",
  "gss",
  "sspi",
  "ident",
  "peer",
  "ldap",
  "radius",
  "cert",
  "pam",
  "bsd",
  "oauth",
];

/** Returns the syntax error in a `pg_hba.conf` line, which would prevent startup, or null. */
export function hbaSyntaxError(line: string): string | null {
  if (/\p{Cc}/u.test(line.replaceAll("\t", " ")))
    return "it contains a control character, such as a line feed";
  if ((line.match(/"/g)?.length ?? 0) % 2 !== 0) return "a quote is never closed";
  const fields = line
    .replace(/"[^"]*"/g, (quoted) => quoted.replace(/[\s,#]/g, "_"))
    .replace(/#.*$/, "")
    .replace(/\s*,\s*/g, ",")
    .trim()
    .split(/\s+/);
  const [type = "", , user] = fields;
  if (!hbaTypes.includes(type))
    return `it begins with ${type || "nothing"}, and not with ${hbaTypes.join(", ")}`;
  const isLocal = type === "local";
  // The netmask may be a separate field after the address.
  const hasMask =
    !isLocal && /^[0-9a-f.:]+$/i.test(fields[3] ?? "") && /^[0-9a-f.:]+$/i.test(fields[4] ?? "");
  const addressFields = hasMask ? 2 : 1;
  const method = fields[isLocal ? 3 : 3 + addressFields];
  if (user === undefined || method === undefined)
    return `a field is missing: ${type} DATABASE USER ${isLocal ? "" : "ADDRESS "}METHOD`;
  if (!hbaMethods.includes(method))
    return `${method} is not an authentication method: write one of ${hbaMethods.join(", ")}`;
  const address = fields[3] ?? "";
  if (!isLocal && !hasMask && /^[0-9.]+$|^[0-9a-f]*:[0-9a-f:]*$/i.test(address))
    return `${address} lacks its mask: write ${address}/${address.includes(":") ? 128 : 32}`;
  return null;
}

/** Commits that a user has configured to be acknowledged before a standby has them. */
export interface AsyncCommits {
  /** The source of the commits, such as `role app`, `database orders` or `subscription stock in database orders`. */
  readonly who: string;
  /** The statement or action that makes them synchronous again. */
  readonly mend: string;
  /** What makes these commits asynchronous. If the field is absent, the cause is `synchronous_commit`. */
  readonly cause?: string | undefined;
}

/** The connection usage of one PostgreSQL server. */
export interface ConnectionCount {
  /** The number of connections in use. */
  readonly taken: number;
  /** The limit for ordinary clients, without the slots reserved for superusers. */
  readonly max: number;
}

/** Major versions of PostgreSQL that Holdfast runs, oldest first. */
export const supportedMajors: readonly number[] = [15, 16, 17, 18, 19];
