/**
 * Computes from the state of a PostgreSQL session how a new session can replace it, without sockets.
 *
 * - MOVE-SQL-1. A session moves only if all of its state can be restored. If some of it is unknown or cannot be read, the session ends with
 *   an error. It never continues with a part of its state missing.
 * - MOVE-SQL-2. Settings that decide which rows are visible (`search_path`, roles, custom settings) are always set again, even if they have
 *   the values of a new session.
 */

/** One part of the state, as reported by the session. Texts are bytes in the session's encoding, one per character. */
export interface StateItem {
  readonly what: string;
  readonly name: string;
  /** null: none. */
  readonly value: string | null;
  /** Types of the parameters of a prepared statement, by number. */
  readonly types: readonly number[];
}

export interface RestorableState {
  /** In this order. */
  readonly settings: readonly (readonly [name: string, value: string])[];
  /** Defaults that the session began with: set again only if they have changed. Absent: an older gate does not know them. */
  readonly defaults?: readonly (readonly [name: string, value: string])[];
  readonly statements: readonly PreparedStatement[];
  /** The statement without a name, which a client may use again; null: there is none. */
  readonly unnamed: PreparedStatement | null;
  /** Set if some commits of the session may not have waited for a standby. It then survives a switchover, but no failover. */
  readonly mayLoseCommits?: true;
}

export interface PreparedStatement {
  /** Empty: `text` is a PREPARE or a LISTEN, to be executed. */
  readonly name: string;
  readonly text: string;
  readonly types: readonly number[];
  /** Of a PREPARE: the types of its parameters. Absent: an older gate does not report them. */
  readonly parameterTypes?: readonly number[];
}

export type MoveDecision = { readonly kind: "moves"; readonly remake: RestorableState } | Stay;

export interface Stay {
  readonly kind: "stays";
  readonly because: string;
  /** The kind of `StateItem` that keeps the session, if one does. */
  readonly what?: string;
}

/** A session with more state than this would take too long to restore. Drivers keep up to 1000 prepared statements, at 0.2 ms each. */
const statementsMax = 1000;
const bytesMax = 1024 * 1024;
/** Settings that decide how all later statements are read, so they come first. */
const firstSettings = ["client_encoding"];
/** The role comes last, since without it the session may lack the right to set others. */
const lastSettings = ["role"];
/** Names as PostgreSQL takes them without quotes. */
const plainName = /^[A-Za-z_][\w$]*(\.[A-Za-z_][\w$]*)*$/;

/** State that only the old session can have, as the log describes it. */
const pins: Readonly<Record<string, string>> = {
  temporary: "it has temporary objects",
  cursor: "it has an open cursor",
  channel: "it listens",
  lock: "it holds an advisory lock",
  unlogged: "it may have used an unlogged table or sequence, which a promotion empties",
  function: "it may have called a function whose state cannot be read",
  "process-id": "it may have stored its process ID, or compared it with a stored one",
  "prepared-in-batch": "it sent a PREPARE in one string with other statements",
};

/** `user`: the role that logged in. */
export function decideMove(items: readonly StateItem[], user: string): MoveDecision {
  const settings: [string, string][] = [];
  const defaults: [string, string][] = [];
  const statements: PreparedStatement[] = [];
  let unnamed: PreparedStatement | null = null;
  let bytes = 0;
  let isComplete = false;
  for (const { what, name, value, types } of items) {
    bytes += name.length + (value?.length ?? 0);
    if (what === "setting") {
      if (value === null) continue;
      if (!plainName.test(name)) return stays(`it has a setting named ${JSON.stringify(name)}`);
      if (name === "search_path" && hidesCatalog(value))
        return stays("its search_path puts other schemas before pg_catalog");
      settings.push([name, value]);
    } else if (what === "default") defaults.push([name, value ?? ""]);
    else if (what === "prepared") statements.push({ name, text: value ?? "", types });
    else if (what === "unnamed") unnamed = { name, text: value ?? "", types };
    else if (what === "sql-prepared") {
      statements.push({ name: "", text: value ?? "", types: [], parameterTypes: types });
    } else if (what === "listens") {
      // Notifications that are sent before the new session listens do not reach it. Its client has accepted that.
      statements.push({ name: "", text: `listen "${name.replaceAll('"', '""')}"`, types: [] });
    } else if (what === "user") {
      isComplete = true;
      if (name !== user) return stays("it has changed its session user");
    } else if (what !== "asynchronous") return pinnedBy(what, name);
  }
  if (!isComplete) return stays("its state report is incomplete");
  if (statementsMax < statements.length || bytesMax < bytes) return stays("it has too much state to restore");
  const remake = { settings: settings.sort(inOrder), defaults, statements, unnamed };
  const mayLoseCommits = items.some(({ what }) => what === "asynchronous");
  return { kind: "moves", remake: mayLoseCommits ? { ...remake, mayLoseCommits } : remake };
}

/** Whether an idle session can do without a backend. It cannot if it would miss notifications, or must not outlive a failover. */
export function canPark({ statements, mayLoseCommits }: RestorableState): boolean {
  return !mayLoseCommits && !statements.some(({ name, text }) => name === "" && text.startsWith("listen "));
}

/** Functions of other users could have given a wrong answer to the query itself. */
function hidesCatalog(searchPath: string): boolean {
  return searchPath.split(",").findIndex((schema) => schema.trim().replaceAll('"', "") === "pg_catalog") > 0;
}

function inOrder([a]: readonly [string, string], [b]: readonly [string, string]): number {
  return rankOf(a) - rankOf(b);
}

function rankOf(name: string): number {
  return firstSettings.includes(name) ? 0 : lastSettings.includes(name) ? 2 : 1;
}

export function pinnedBy(what: string, name: string): Stay {
  return {
    kind: "stays",
    what,
    because: Object.hasOwn(pins, what) ? `${pins[what]}: ${name}` : `it has a ${what}`,
  };
}

function stays(because: string): Stay {
  return { kind: "stays", because };
}
