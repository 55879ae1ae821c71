/**
 * Classifies SQL statements by their effect on the transaction and the session.
 *
 * The text shows only direct effects. What a statement does through functions, views and triggers is found from its `words` in the catalog
 * of the next primary (`recovery-check.ts`).
 */
import { tokenize } from "./sql-tokens.ts";

export type StatementKind =
  | "read"
  /** A read that calls a function which may be the application's own, and may write. */
  | "call"
  /** INSERT, UPDATE, DELETE, MERGE: behaves the same if another statement follows in its transaction. */
  | "write"
  /** COPY, TRUNCATE, NOTIFY: has effects at commit, and is never combined with a statement of the edge. */
  | "utility"
  | "begin"
  | "commit"
  | "rollback"
  | "rollback-to"
  /** Changes nothing that a new session is given: SET LOCAL, SAVEPOINT, LOCK, DISCARD TEMP. */
  | "local"
  /** Sets `name` for the session, to a value that does not depend on data. */
  | "setting"
  /** Removes the prepared statement `name`, or all if that is empty. */
  | "deallocate"
  | "discard-all"
  | "unlisten"
  /** Anything else. It may commit, and it may change the session in any way. */
  | "opaque";

export interface Statement {
  readonly kind: StatementKind;
  /** Of a `valueQuery`: its function. */
  readonly name: string;
  /** Of a setting or a `valueQuery`: its text. */
  readonly sql: string;
  /** Keywords and identifiers. */
  readonly words: readonly string[];
}

export const opaque: Statement = { kind: "opaque", name: "", sql: "", words: [] };

/** Words that change the session in a way that the edge cannot repeat, or that run a text as SQL. */
const opaqueWord =
  /^(?:pg_(?:try_)?advisory_(?:un)?lock(?:_shared)?|setseed|pg_temp\w*|query_to_xml\w*|ts_stat|ts_rewrite)$/;
/** Common words before a parenthesis. A word that is missing here costs a round trip before COMMIT, and no correctness. */
const notOwnFunctions = new Set(
  `select from where and or not in on as any all exists values join using over filter by when then else lateral array row cast
   count sum min max avg coalesce nullif greatest least lower upper length now extract date_trunc unnest array_agg string_agg json_agg
   jsonb_agg json_build_object jsonb_build_object row_number varchar numeric set_config current_setting union`.split(
    /\s+/,
  ),
);
const modifying = new Set(["insert", "update", "delete", "merge"]);
const kinds = new Map<string, StatementKind>([
  ...["select", "with", "values", "table", "(", "show"].map((word) => [word, "read"] as const),
  ...["declare", "fetch", "move", "close"].map((word) => [word, "call"] as const),
  ...[...modifying].map((word) => [word, "write"] as const),
  ...["copy", "truncate", "notify"].map((word) => [word, "utility"] as const),
  ...["savepoint", "release", "lock"].map((word) => [word, "local"] as const),
  ...["begin", "start"].map((word) => [word, "begin"] as const),
]);
/** NAMEDATALEN - 1: PostgreSQL truncates longer names. */
export const nameMaxBytes = 63;

const argument = String.raw`\s*(?:'[^'\\]*'|\$\d)(?:::\w+)?\s*`;
const sequence = String.raw`${argument}|\s*(?:pg_catalog\.)?pg_get_serial_sequence\s*\(${argument},${argument}\)\s*`;
/** How drivers ask for the ID of the last insert. Groups: the call, the sequence, the rest. */
export const valueQuery = new RegExp(
  String.raw`^\s*select\s+((?:pg_catalog\.)?(?:lastval\s*\(\s*\)|currval\s*\((${sequence})\)))((?:::\w+)?(?:\s+as\s+(?:\w+|"\w+"))?[\s;]*)$`,
  "i",
);

export function isValueQuery({ kind, name }: Statement): boolean {
  return kind === "call" && name !== "";
}

export function classify(sql: string): readonly Statement[] {
  const statements = tokenize(sql)?.map((one) => {
    const statement = classifyOne(one.tokens);
    const asked = statement.kind === "call" ? valueQuery.exec(one.sql) : null;
    if (asked) return { ...statement, name: asked[2] === undefined ? "lastval" : "currval", sql: one.sql };
    return statement.kind === "setting" ? { ...statement, sql: one.sql } : statement;
  }) ?? [opaque];
  // The body of a function may contain semicolons and END, so nothing in such a text is trusted.
  return statements.some(({ kind }) => kind === "opaque") ? [opaque] : statements;
}

function classifyOne(tokens: readonly string[]): Statement {
  const first = tokens[0] ?? "";
  if (first === "set" || first === "reset") return classifySet(tokens);
  const kind = kinds.get(first);
  if (kind !== undefined) return classifyQuery(kind, tokens);
  const rest = tokens.filter((word, at) => at > 0 && !["work", "transaction", "prepare"].includes(word));
  const [next = ""] = rest;
  if (first === "commit" || first === "end") return rest.length === 0 ? simple("commit") : opaque;
  if (first === "rollback" || first === "abort")
    return rest.length === 0 ? simple("rollback") : next === "to" ? simple("rollback-to") : opaque;
  if (first === "discard") return simple(next === "all" ? "discard-all" : "local");
  if (first === "unlisten") return simple("unlisten");
  if (first !== "deallocate" || rest.length !== 1) return opaque;
  // Tokens are in lower case, unless they were quoted.
  return simple("deallocate", next === "all" ? "" : next.replace(/^"/, "").slice(0, nameMaxBytes));
}

function simple(kind: StatementKind, name = ""): Statement {
  return { kind, name, sql: "", words: [] };
}

function classifySet(tokens: readonly string[]): Statement {
  if (/^(?:set session authorization default|reset session authorization)$/.test(tokens.join(" ")))
    return simple("setting", "session_authorization");
  const isLocal = tokens[0] === "set" && tokens[1] === "local" && tokens[2] !== ".";
  const hasScope = isLocal || (tokens[1] === "session" && tokens[2] !== ".");
  const rest = tokens.slice(hasScope ? 2 : 1).map((word) => word.replace(/^"/, "").toLowerCase());
  let end = 1;
  while (rest[end] === ".") end += 2;
  const name = rest.slice(0, end).join("");
  if (isUnrepeatable(name) || rest.includes("authorization") || rest.includes("from")) return opaque;
  if (isLocal || /^(?:transaction(?:_isolation|_read_only|_deferrable)?|constraints)$/.test(name))
    return simple("local");
  return simple("setting", settingKey(name, rest));
}

/** Commits without `synchronous_commit` may be lost, also if it was off for one transaction. */
function isUnrepeatable(name: string): boolean {
  return ["seed", "session_authorization", "synchronous_commit"].includes(name);
}

/** A later setting with the same key replaces an earlier one. Some settings are set in parts. */
function settingKey(name: string, tokens: readonly string[]): string {
  return name === "datestyle" || name === "characteristics" ? tokens.join(" ") : name;
}

function classifyQuery(initial: StatementKind, tokens: readonly string[]): Statement {
  let kind = initial;
  const words: string[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at] as string;
    const code = token.charCodeAt(0);
    // Only a quoted identifier, an underscore or a letter begins a word.
    if (code !== 0x22 && code < 0x5f) continue;
    const word = (code === 0x22 ? token.slice(1).toLowerCase() : token).slice(0, nameMaxBytes);
    words.push(word);
    const before = tokens[at - 1] ?? "";
    if (word.length > 6 && opaqueWord.test(word)) return opaque;
    if (token === "into" && before !== "insert" && before !== "merge") return opaque;
    if (token === "hold" && before === "with") return opaque;
    if (word === "set_config" && !isLocalSetConfig(tokens, at)) return classifySetConfig(tokens);
    if (kind !== "read" && kind !== "call") continue;
    if (modifying.has(token) && (before === "(" || before === ")")) kind = "write";
    else if (tokens[at + 1] === "(" && !notOwnFunctions.has(word)) kind = "call";
  }
  // An UPDATE of this view is a SET.
  if (kind === "write" && words.includes("pg_settings")) return opaque;
  return { kind, name: "", sql: "", words };
}

/** Whether the last argument of the call at `at` is `true`. */
function isLocalSetConfig(tokens: readonly string[], at: number): boolean {
  if (tokens[at + 1] !== "(" || isUnrepeatable(tokens[at + 2]?.slice(1).toLowerCase() ?? "")) return false;
  let depth = 0;
  for (let end = at + 1; end < tokens.length; end++) {
    if (tokens[end] === "(") depth++;
    else if (tokens[end] === ")" && --depth === 0)
      return tokens[end - 1] === "true" && tokens[end - 2] === ",";
  }
  return false;
}

/** `select set_config('name', constant, false)` and nothing else is the same as SET. */
function classifySetConfig(tokens: readonly string[]): Statement {
  const shape = tokens.map((token) => (/^['$]/.test(token) ? "'" : token)).join(" ");
  const isPlain = /^select (?:pg_catalog \. )?set_config \( ' ,(?: ')+(?: : : text)? , false \)$/.test(shape);
  const name = tokens[tokens.indexOf("(") + 1]?.toLowerCase() ?? "";
  if (!isPlain || !/^'[\w.]+$/.test(name) || isUnrepeatable(name.slice(1)) || name === "'datestyle")
    return opaque;
  return simple("setting", name.slice(1));
}
