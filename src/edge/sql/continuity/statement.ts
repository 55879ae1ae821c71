/**
 * Classifies SQL statements by their effect on the transaction and the session.
 *
 * The text shows only direct effects. What a statement does through functions, views and triggers is found from its `identifiers` in the
 * catalog of the next primary (`recovery-check.ts`).
 */
import { parseSet, type SetConfigCall, setConfigCalls } from "../text/assignment.ts";
import { beginsInnerWrite, mentionsCommitLevel, sequenceNamedAt } from "../text/effects.ts";
import { readOnlyWords, sessionChangingFunctions } from "../text/functions.ts";
import { dependsOnProcessId, processIdFunction } from "../text/process-id.ts";
import { parseSequenceQuery } from "../text/sequence-query.ts";
import { identifierOf, tokenize, wordOf } from "../text/tokens.ts";

export type StatementKind =
  | "read"
  /** A read that calls a function which may be user-defined, and may write. */
  | "call"
  /** INSERT, UPDATE, DELETE, MERGE: behaves the same if another statement follows in its transaction. */
  | "write"
  /** COPY, TRUNCATE, NOTIFY: has effects at commit, and the edge never appends its own statements to it. */
  | "utility"
  | "begin"
  | "commit"
  | "rollback"
  | "rollback-to"
  /** Changes nothing that must be restored in a new session: SET LOCAL, SAVEPOINT, LOCK, DISCARD TEMP. */
  | "local"
  /** Sets `name` for the session, to a value that does not depend on data. Commas separate several names. */
  | "setting"
  /** Removes the prepared statement `name`, or all if that is empty. */
  | "deallocate"
  | "discard-all"
  | "unlisten"
  /** Anything else. It may commit, and it may change the session in any way. */
  | "opaque";

export interface Statement {
  readonly kind: StatementKind;
  /** The setting or prepared statement that the statement names, or the function of a `SequenceQuery`. */
  readonly name: string;
  /** The text of a setting or a `SequenceQuery`; otherwise empty. */
  readonly sql: string;
  /** Keywords and identifiers. */
  readonly identifiers: readonly string[];
  /** The transaction modes of a BEGIN or SET TRANSACTION, such as `read only`. */
  readonly modes?: readonly string[];
}

export const opaque: Statement = { kind: "opaque", name: "", sql: "", identifiers: [] };
/** An opaque text that begins with a rollback, such as ROLLBACK AND CHAIN. */
export const opaqueRollback: Statement = { ...opaque };

/** These settings expire with the transaction, even without LOCAL. */
const transactionSettings = new Set([
  "transaction",
  "transaction_isolation",
  "transaction_read_only",
  "transaction_deferrable",
  "constraints",
]);
const transactionModes = [
  "isolation level serializable",
  "isolation level repeatable read",
  "isolation level read committed",
  "isolation level read uncommitted",
  "read only",
  "read write",
  "not deferrable",
  "deferrable",
].map((mode) => mode.split(" "));
const modifying = new Set(["insert", "update", "delete", "merge"]);
const kinds = new Map<string, StatementKind>([
  ...["select", "with", "values", "table", "(", "show"].map((word) => [word, "read"] as const),
  ...["declare", "fetch", "move", "close"].map((word) => [word, "call"] as const),
  ...[...modifying].map((word) => [word, "write"] as const),
  ...["copy", "truncate", "notify"].map((word) => [word, "utility"] as const),
  ...["savepoint", "release", "lock"].map((word) => [word, "local"] as const),
  ...["begin", "start"].map((word) => [word, "begin"] as const),
]);

export function isSequenceQuery({ kind, name }: Statement): boolean {
  return kind === "call" && name !== "";
}

export function classify(sql: string): readonly Statement[] {
  const tokenized = tokenize(sql);
  const statements = tokenized?.map((one) => {
    const statement = classifyOne(one.tokens);
    const sequenceQuery = statement.kind === "call" ? parseSequenceQuery(one.tokens) : null;
    if (sequenceQuery)
      return { ...statement, name: sequenceQuery.sequence === null ? "lastval" : "currval", sql: one.sql };
    return statement.kind === "setting" ? { ...statement, sql: one.sql } : statement;
  }) ?? [opaque];
  if (statements.every(({ kind }) => kind !== "opaque")) return statements;
  // The body of a function may contain semicolons and END, so nothing in such a text is trusted.
  const first = tokenized?.[0]?.tokens[0];
  return [first === "rollback" || first === "abort" ? opaqueRollback : opaque];
}

function classifyOne(tokens: readonly string[]): Statement {
  const first = tokens[0] ?? "";
  if (first === "set" || first === "reset") return classifySet(tokens);
  const kind = kinds.get(first);
  if (kind === "begin") return { ...classifyQuery(kind, tokens), modes: modesIn(tokens) };
  if (kind !== undefined) return classifyQuery(kind, tokens);
  const rest = tokens.filter((word, at) => at > 0 && !["work", "transaction", "prepare"].includes(word));
  const [next = ""] = rest;
  if (first === "commit" || first === "end") return rest.length === 0 ? simple("commit") : opaque;
  if (first === "rollback" || first === "abort") {
    if (rest.length === 0) return simple("rollback");
    return next === "to" ? simple("rollback-to") : opaque;
  }
  if (first === "discard") return simple(next === "all" ? "discard-all" : "local");
  if (first === "unlisten") return simple("unlisten");
  if (first !== "deallocate" || rest.length !== 1) return opaque;
  return simple("deallocate", next === "all" ? "" : (identifierOf(next) ?? next));
}

function simple(kind: StatementKind, name = ""): Statement {
  return { kind, name, sql: "", identifiers: [] };
}

function modesIn(tokens: readonly string[]): readonly string[] {
  return tokens.flatMap((_, at) => {
    const mode = transactionModes.find((words) => words.every((word, next) => tokens[at + next] === word));
    return mode === undefined || tokens[at - 1] === "not" ? [] : [mode.join(" ")];
  });
}

function classifySet(tokens: readonly string[]): Statement {
  const command = tokens.join(" ");
  if (command === "set session authorization default" || command === "reset session authorization")
    return simple("setting", "session_authorization");
  const { name, isLocal } = parseSet(tokens, 0);
  if (name === null || isUnrepeatable(name) || name === "authorization" || name === "session") return opaque;
  if (tokens.at(-2) === "from" || name === "transaction_isolation") return opaque;
  if (name === "transaction") return { ...simple("local"), modes: modesIn(tokens) };
  if (isLocal || transactionSettings.has(name)) return simple("local");
  return simple("setting", settingKey(name, tokens));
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
  const identifiers: string[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at] as string;
    if (token[0] === "'" && mentionsCommitLevel(token)) return opaque;
    const word = wordOf(token);
    if (word === null) continue;
    identifiers.push(word, ...sequenceNamedAt(tokens, at));
    const before = tokens[at - 1] ?? "";
    if (word.length > 6 && (sessionChangingFunctions.has(word) || word.startsWith("pg_temp"))) return opaque;
    if (token === "into" && before !== "insert" && before !== "merge") return opaque;
    if (token === "hold" && before === "with") return opaque;
    if (kind !== "read" && kind !== "call") continue;
    if (beginsInnerWrite(tokens, at)) kind = "write";
    else if (tokens[at + 1] === "(" && !readOnlyWords.has(word)) kind = "call";
  }
  if (identifiers.includes(processIdFunction) && dependsOnProcessId(tokens, false)) return opaque;
  const calls = identifiers.includes("set_config") ? setConfigCalls(tokens) : [];
  if (calls.some(({ name }) => isUnrepeatable(name ?? ""))) return opaque;
  if (calls.some(({ isLocal }) => !isLocal)) return classifySetConfig(tokens, calls);
  // An UPDATE of this view is a SET.
  if (kind === "write" && identifiers.includes("pg_settings")) return opaque;
  return { kind, name: "", sql: "", identifiers };
}

/** A SELECT of nothing but calls such as `set_config('name', constant, false)` is the same as SET. */
function classifySetConfig(tokens: readonly string[], calls: readonly SetConfigCall[]): Statement {
  let at = 0;
  for (const { name, end, isRepeatable } of calls) {
    if (!isRepeatable || name === "datestyle" || transactionSettings.has(name ?? "")) return opaque;
    if (tokens[at] !== (at === 0 ? "select" : ",")) return opaque;
    at += tokens[at + 1] === "pg_catalog" && tokens[at + 2] === "." ? 3 : 1;
    if (tokens[at] !== "set_config" || tokens[at + 1] !== "(") return opaque;
    at = tokens[end + 1] === "as" ? end + 3 : end + 1;
  }
  return at === tokens.length ? simple("setting", calls.map(({ name }) => name).join()) : opaque;
}
