/** What a topology may say of the PostgreSQL of a data store, and which of its settings are not anybody's to choose. */

/** Each is absent where nothing is said. */
export interface PostgresWishes {
  /** On every member: name in small letters -> value as PostgreSQL reads it. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Libraries that PostgreSQL loads at its start, besides those of Holdfast. */
  readonly preload?: readonly string[];
  /** Lines of `pg_hba.conf`, which stand behind those of Holdfast. */
  readonly hba?: readonly string[];
  /** Made where they are missing, as are roles and extensions; what exists is left as it is. Absent: `orders`. */
  readonly databases?: readonly DatabaseWish[];
  /** Absent: `app`. */
  readonly roles?: readonly RoleWish[];
  /** Of clusters that are made from now on. Absent: see `initialize.ts`. */
  readonly locale?: LocaleWish;
}

export interface DatabaseWish {
  readonly name: string;
  readonly owner: string;
  readonly extensions: readonly string[];
}

/** Its password is in the secrets folder. */
export interface RoleWish {
  readonly name: string;
  readonly login: boolean;
  /** Of which roles it has the rights. */
  readonly memberOf: readonly string[];
  /** At a time. Absent: whatever the role has. */
  readonly connectionsMax?: number;
}

export interface LocaleWish {
  readonly provider: "builtin" | "icu" | "libc";
  readonly name: string;
}

/** The database of a cluster whose topology names none. Holdfast keeps a table in it. */
export const defaultDatabase = "orders";
/** The application's role in a cluster whose topology names none. It also owns databases without another owner. */
export const defaultRole = "app";

/** Whether a new cluster gets the default database and the default role. */
export function defaultsOf({ databases, roles }: PostgresWishes): {
  readonly hasDatabase: boolean;
  readonly hasRole: boolean;
} {
  const isOwner = databases === undefined || databases.some(({ owner }) => owner === defaultRole);
  return {
    hasDatabase: databases === undefined || databases.some(({ name }) => name === defaultDatabase),
    hasRole: isOwner || roles === undefined || roles.some(({ name }) => name === defaultRole),
  };
}
/** Asks what people's plans want to know of their data, and may do nothing else. Made when the first one asks. */
export const readerRole = "holdfast_reader";

/** Reads and joins tables that every region writes, and may do nothing else. */
export const sharingRole = "holdfast_shared";

/** Roles that are Holdfast's own. */
export const ownRoles: readonly string[] = ["holdfast", "replicator", readerRole, sharingRole];

/**
 * Settings of which a standby needs as much as its primary has: with less its replay pauses, and it cannot be promoted before it is
 * started again ("Administrator's Overview" in the chapter on hot standby).
 */
export const coupledNames = [
  "max_connections",
  "max_worker_processes",
  "max_wal_senders",
  "max_prepared_transactions",
  "max_locks_per_transaction",
] as const;

/** How much of them a server that runs has, and how much it would start with as a primary. Name -> number. */
export interface CoupledReport {
  readonly has: Readonly<Record<string, number>>;
  /** Only those that differ from `has`. */
  readonly wants?: Readonly<Record<string, number>> | undefined;
}

/** A setting that says something else than the server that runs: a start brings it in. */
export interface PendingSetting {
  readonly name: string;
  /** As the server has it. */
  readonly is: string;
  /** As its configuration says; null: nothing any more, so that it becomes PostgreSQL's own default. */
  readonly will: string | null;
}

/** Settings that Holdfast's promises rest on, or that follow from the topology: name -> why nobody else sets it. */
const owned: Readonly<Record<string, string>> = {
  listen_addresses: "it follows from the member's address in the topology",
  port: "it follows from the member's address in the topology",
  unix_socket_directories: "its agent finds it there",
  unix_socket_permissions: "only its agent may use the socket",
  cluster_name: "it is the member's name",
  data_directory: "it is the member's dataDir in the topology",
  config_file: "Holdfast writes it",
  hba_file: "Holdfast writes it",
  ident_file: "Holdfast writes it",
  include: "Holdfast writes the file: name the settings themselves",
  include_dir: "Holdfast writes the file: name the settings themselves",
  include_if_exists: "Holdfast writes the file: name the settings themselves",
  fsync: "without it a power cut destroys the copy",
  full_page_writes: "without it a power cut destroys the copy",
  synchronous_commit: "a write would be acknowledged before another copy has it",
  synchronous_standby_names: "whom commits wait for changes with the copies that there are",
  hot_standby: "a standby that accepts no connections cannot be asked what it has",
  restart_after_crash: "its agent decides what comes after a crash",
  primary_conninfo: "whom a standby follows changes with the primary",
  primary_slot_name: "whom a standby follows changes with the primary",
  wal_retrieve_retry_interval: "a change of primary waits for it",
  ...Object.fromEntries(
    ["", "_inclusive", "_lsn", "_name", "_time", "_timeline", "_xid", "_action"].map((end) => [
      `recovery_target${end}`,
      "a standby would stop there, and follow no longer",
    ]),
  ),
};

/** Empty: it is the user's. PostgreSQL reads names without regard to case. */
export function whyOwned(name: string, value = ""): string {
  const plain = name.toLowerCase();
  if (Object.hasOwn(owned, plain)) return `Holdfast sets it: ${owned[plain]}`;
  return plain === "wal_level" && value.toLowerCase() === "minimal"
    ? "no standby could follow: take replica or logical"
    : "";
}

/** What would break the file that it is written to; empty: nothing. */
export function whyUnwritable(name: string, value: string): string {
  if (/\p{Cc}/u.test(value)) return "its value holds a control character, such as a line feed";
  if (/^[a-z_][\w$]*(\.[a-z_][\w$]*)*$/i.test(name)) return "";
  const written = name.replaceAll("-", "_");
  return written === name ? "this is no name of a setting" : `write it as ${written}`;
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

/** What is wrong with a line of `pg_hba.conf`, which would keep PostgreSQL from its start; empty: nothing that can be seen. */
export function whyNoHbaRule(line: string): string {
  if (/\p{Cc}/u.test(line.replaceAll("\t", " "))) return "it holds a control character, such as a line feed";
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
  // An address may have its mask behind it, in a field of its own.
  const hasMask =
    !isLocal && /^[0-9a-f.:]+$/i.test(fields[3] ?? "") && /^[0-9a-f.:]+$/i.test(fields[4] ?? "");
  const method = fields[isLocal ? 3 : hasMask ? 5 : 4];
  if (user === undefined || method === undefined)
    return `it is short of a field: ${type} DATABASE USER ${isLocal ? "" : "ADDRESS "}METHOD`;
  if (!hbaMethods.includes(method)) return `${method} is no method: write one of ${hbaMethods.join(", ")}`;
  const address = fields[3] ?? "";
  if (!isLocal && !hasMask && /^[0-9.]+$|^[0-9a-f]*:[0-9a-f:]*$/i.test(address))
    return `${address} lacks its mask: write ${address}/${address.includes(":") ? 128 : 32}`;
  return "";
}

/** Commits that are confirmed before another region has them, by the choice of a person. */
export interface EarlyCommits {
  /** `role app`, `database orders`, `subscription stock in database orders` */
  readonly who: string;
  /** What lets them wait again: a statement, or what to do. */
  readonly mend: string;
  /** Absent: `synchronous_commit`. */
  readonly cause?: string | undefined;
}

/** Of one PostgreSQL server. */
export interface ConnectionCount {
  readonly taken: number;
  /** For clients; superusers have some more. */
  readonly max: number;
}

/** Major versions of PostgreSQL that Holdfast runs, oldest first. */
export const supportedMajors: readonly number[] = [15, 16, 17, 18, 19];
