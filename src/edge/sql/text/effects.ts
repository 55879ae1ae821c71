/**
 * Finds the effects of an SQL text that PostgreSQL does not report, such as the names of custom settings. The same analysis serves a
 * client's statements and the bodies of functions.
 */
import { type Assignment, parseSet, setConfigCalls } from "./assignment.ts";
import { TextCache } from "./cache.ts";
import { hiddenStateFunctions, setOf, sqlRunningFunctions } from "./functions.ts";
import { dependsOnProcessId, processIdFunction } from "./process-id.ts";
import { identifierOf, type Tokenized, tokenize, tokenizeFragment, wordOf } from "./tokens.ts";

export const messageLevelSetting = "client_min_messages";
/** The WAL position that a client must see on a standby (STATEQUERY-2). */
export const minLsnSetting = "holdfast.after";

/** An identifier that every request uses. It stands for operators, policies and other objects that a statement need not name. */
export const anyStatement = "(any statement)";

/** An identifier for a sequence whose name is computed. */
export const anySequence = "(any sequence)";

/** Pseudo-identifiers for effects. They are stored with a text's keywords and identifiers, so the call graph propagates them to callers. */
export const marker = {
  /** The SQL may leave state in the session that no query can list. */
  setsHiddenState: "(hides state)",
  /** The SQL may run code that cannot be analyzed, and so call any function. This implies `setsHiddenState`. */
  runsUnknownCode: "(runs unknown code)",
  /** The SQL may set `client_min_messages` to `error`. */
  hidesWarnings: "(hides warnings)",
  /** The SQL may set `client_min_messages` to its default, or to a level that shows warnings. */
  changesMessageLevel: "(changes level)",
  /** The SQL may write, although its command tag is that of a read. */
  writes: "(writes)",
  /** The SQL may use a table whose name it computes. */
  computesNames: "(computes names)",
  /** The SQL may lower `synchronous_commit`, so that a failover can lose its commit. */
  commitsAsynchronously: "(commits asynchronously)",
  /** The SQL may store the backend's process ID, or compare it with a stored one. */
  usesProcessId: "(uses process id)",
  /** The SQL has LOCK, or a clause such as FOR UPDATE. */
  locksExplicitly: "(locks explicitly)",
} as const;

/** PREPARE, EXECUTE or DEALLOCATE. An empty name stands for all statements. */
interface PreparedCommand {
  readonly kind: "prepare" | "execute" | "deallocate";
  readonly name: string;
}

export interface TextEffects {
  /** Keywords, identifiers and markers. */
  readonly identifiers: ReadonlySet<string>;
  readonly assignments: readonly Assignment[];
  /** One entry for each statement. */
  readonly commands: readonly (PreparedCommand | null)[];
  /** The SQL may create or change a function, or an object that calls one, in a way that affects other sessions. */
  readonly changesCatalog: boolean;
  /** The SQL contains a PREPARE, or creates a temporary view or function. Later statements can run that, and no catalog shows it. */
  readonly definesPrivateCode: boolean;
  /** Whether a statement may read a table, and whether it does so after the same text has set `holdfast.after`. */
  readonly reads: "no" | "yes" | "after-min-lsn";
}

export interface BodyEffects extends TextEffects {
  /** The tokens of each statement, including those of dynamic SQL. */
  readonly code: readonly (readonly string[])[];
}

/** The effects assumed for a text that is malformed, ambiguous or too long to analyze. */
export const unknownEffects: TextEffects = {
  identifiers: new Set(Object.values(marker)),
  assignments: [],
  commands: [],
  changesCatalog: false,
  definesPrivateCode: false,
  reads: "yes",
};

const visibleLevels = setOf("debug debug1 debug2 debug3 debug4 debug5 log info notice warning");
const modifying = setOf("insert update delete merge");
const writingWords = setOf(
  "into create security nextval setval lo_creat lo_create lo_from_bytea lo_import lo_put lo_truncate lo_truncate64 lo_unlink lowrite pg_logical_emit_message",
);
const synchronousLevels = setOf("on true yes 1 remote_apply default");
const readingCommands = setOf("select with table values ( execute declare copy call do explain");
/** Drivers give each savepoint a new name. */
const savepointCommands = setOf("savepoint release rollback");
const sequenceFunctions = setOf("nextval setval");
export const temporaryWords = setOf("temp temporary pg_temp");
const ddlCommands = setOf("create alter drop");
const callingObjects = setOf("function procedure routine aggregate extension view rule trigger policy");
const routines = setOf("function procedure routine aggregate");
/** In PL/pgSQL, a statement also begins after these. */
const blockKeywords = setOf("begin then else loop");
/** FOR UPDATE, FOR NO KEY UPDATE, FOR SHARE and FOR KEY SHARE. */
const beforeLockStrength = setOf("for key");
/** GRANT EXECUTE ON, and the action of a trigger. */
const afterStaticExecute = setOf("on function procedure");
/** The maximum nesting depth of code in strings. Each level reads the text once more. */
const depthMax = 4;

export const cachedEffects = new TextCache(effectsOf, ({ assignments }) => assignments.length === 0);

export function effectsOf(sql: string): TextEffects {
  const statements = tokenize(sql);
  if (statements === null) return unknownEffects;
  const analysis = new Analysis(false);
  let hasMinLsn = false;
  for (const { tokens } of statements) {
    analysis.commands.push(preparedCommandOf(tokens));
    const assigned = analysis.assignments.length;
    analysis.addStatement(savepointCommands.has(tokens[0] ?? "") ? tokens.slice(0, 1) : tokens, 0);
    const assignments = analysis.assignments.slice(assigned);
    hasMinLsn ||= assignments.some(setsMinLsn);
    if (readingCommands.has(tokens[0] ?? "") && (assignments.length === 0 || tokens.includes("from")))
      analysis.reads = hasMinLsn ? "after-min-lsn" : "yes";
  }
  return analysis;
}

/**
 * Analyzes a function body in SQL or PL/pgSQL. A trigger gets no SQL from its caller, so its dynamic SQL is taken to
 * consist of its own strings.
 */
export function effectsOfBody(body: string, isTrigger: boolean): BodyEffects {
  const analysis = new Analysis(isTrigger);
  analysis.addCode(tokenize(body), 1);
  return analysis;
}

/** The name may reach `set_config` or `pg_settings` as a string or parameter. */
export function mentionsCommitLevel(text: string): boolean {
  return /synchronous_commit/i.test(text);
}

export function setsMinLsn({ name, value }: Assignment): boolean {
  return name === minLsnSetting && value !== "" && value !== "default";
}

/** Whether a command of a function body begins at this token. */
export function beginsCommand(tokens: readonly string[], at: number): boolean {
  return at === 0 || blockKeywords.has(tokens[at - 1] ?? "");
}

/** Whether a write begins here, in or after a WITH query. That ends with a parenthesis, `SEARCH ... SET column` or `CYCLE ... USING column`. */
export function beginsInnerWrite(tokens: readonly string[], at: number): boolean {
  if (!modifying.has(tokens[at] ?? "")) return false;
  return ["(", ")"].includes(tokens[at - 1] ?? "") || ["set", "using"].includes(tokens[at - 2] ?? "");
}

/** The identifiers in the string with which a call such as `nextval('ids')` at `at` names its sequence. */
export function sequenceNamedAt(tokens: readonly string[], at: number): readonly string[] {
  if (tokens[at + 1] !== "(" || !sequenceFunctions.has(wordOf(tokens[at]) ?? "")) return [];
  const argument = tokens[at + 2];
  const next = tokens[at + 5] === "regclass" ? tokens[at + 6] : tokens[at + 3];
  if (argument?.[0] !== "'" || (next !== ")" && next !== ",")) return [anySequence];
  return tokenizeFragment(argument.slice(1))[0]?.tokens.flatMap((token) => wordOf(token) ?? []) ?? [];
}

function preparedCommandOf(tokens: readonly string[]): PreparedCommand | null {
  const [kind, second] = tokens;
  if (kind === "discard" && second === "all") return { kind: "deallocate", name: "" };
  if (kind !== "prepare" && kind !== "execute" && kind !== "deallocate") return null;
  if (isPrepareTransaction(tokens)) return null;
  const token = kind === "deallocate" ? tokens.at(-1) : second;
  const name = token === "all" ? "" : identifierOf(token);
  return name === null ? null : { kind, name };
}

function isPrepareTransaction(tokens: readonly string[]): boolean {
  return tokens[0] === "prepare" && tokens[1] === "transaction" && tokens[2]?.[0] === "'";
}

class Analysis implements BodyEffects {
  readonly code: (readonly string[])[] = [];
  reads: TextEffects["reads"] = "no";
  readonly identifiers = new Set<string>();
  readonly assignments: Assignment[] = [];
  readonly commands: (PreparedCommand | null)[] = [];
  changesCatalog = false;
  definesPrivateCode = false;
  readonly #isTrigger: boolean;

  constructor(isTrigger: boolean) {
    this.#isTrigger = isTrigger;
  }

  addCode(statements: readonly Tokenized[] | null, depth: number): void {
    if (statements === null || depthMax < depth) {
      for (const word of unknownEffects.identifiers) this.identifiers.add(word);
      return;
    }
    let hasComputedSql = false;
    for (const { tokens } of statements) {
      this.code.push(tokens);
      this.addStatement(tokens, depth);
      if (!this.#addDynamicSql(tokens, depth)) hasComputedSql = true;
    }
    if (!hasComputedSql) return;
    if (!this.#isTrigger || 1 < depth) this.#addUnknownCode();
    else
      for (const text of statements.flatMap(({ tokens }) => stringsIn(tokens)))
        this.addCode(tokenizeFragment(text), depth + 1);
  }

  /** `depth`: 0 for a client's statement, more for code. */
  addStatement(tokens: readonly string[], depth: number): void {
    const hasWriteTag = modifying.has(tokens[0] ?? "");
    let command = "";
    let hasCode = false;
    for (let at = 0; at < tokens.length; at++) {
      const token = tokens[at] as string;
      if (token[0] === "'") this.#addString(token, tokens[at - 2]);
      const word = wordOf(token);
      if (word === null) continue;
      this.identifiers.add(word);
      if (at === 0 || (0 < depth && beginsCommand(tokens, at))) {
        command = token;
        this.#addCommand(tokens, at);
      }
      if (hiddenStateFunctions.has(word)) this.identifiers.add(marker.setsHiddenState);
      if (sqlRunningFunctions.has(word)) {
        this.#addUnknownCode();
        this.identifiers.add(marker.writes).add(marker.computesNames);
      }
      for (const name of sequenceNamedAt(tokens, at)) this.identifiers.add(name);
      if ((token === "update" || token === "share") && beforeLockStrength.has(tokens[at - 1] ?? ""))
        this.identifiers.add(marker.locksExplicitly);
      this.changesCatalog ||= token === "unlogged";
      if (!hasWriteTag && (writingWords.has(word) || beginsInnerWrite(tokens, at)))
        this.identifiers.add(marker.writes);
      if (command === "do") hasCode = true;
      else if (ddlCommands.has(command) && callingObjects.has(token)) {
        this.#addDefinition(command, tokens, at);
        hasCode ||= token === "function" || token === "procedure";
      }
    }
    if (this.identifiers.has(processIdFunction) && dependsOnProcessId(tokens, 0 < depth))
      this.identifiers.add(marker.usesProcessId);
    if (this.identifiers.has("set_config"))
      for (const call of setConfigCalls(tokens)) this.#addAssignment(call);
    if (hasCode) this.#addBodies(tokens, command === "do", depth);
  }

  /** `at` is the token index of the kind of object that `command` creates, alters or drops. */
  #addDefinition(command: string, tokens: readonly string[], at: number): void {
    const kind = tokens[at] ?? "";
    const nameAt = tokens[at + 1] === "if" ? at + 3 : at + 1;
    const isTemporary =
      (kind === "view" || routines.has(kind)) &&
      (tokens[nameAt] === "pg_temp" ||
        temporaryWords.has(tokens[at - (tokens[at - 1] === "recursive" ? 2 : 1)] ?? ""));
    if (isTemporary) this.definesPrivateCode ||= command !== "drop";
    // The view may be temporary. If it is not, the cached catalog only has too many effects until its next periodic read.
    else this.changesCatalog ||= command !== "drop" || kind !== "view";
  }

  /** `at` is the token index of the first keyword of a statement. */
  #addCommand(tokens: readonly string[], at: number): void {
    const keyword = tokens[at];
    if (keyword === "set" || keyword === "reset") this.#addAssignment(parseSet(tokens, at));
    else if (keyword === "discard" && tokens[at + 1] === "all")
      this.identifiers.add(marker.changesMessageLevel);
    else if (keyword === "lock") this.identifiers.add(marker.locksExplicitly);
    else if (keyword === "load" && tokens[at + 1]?.[0] === "'") this.#addUnknownCode();
    else if (isPrepareTransaction(tokens)) this.identifiers.add(marker.writes);
    else if (keyword === "prepare") this.definesPrivateCode = true;
  }

  #addUnknownCode(): void {
    this.identifiers.add(marker.setsHiddenState).add(marker.runsUnknownCode);
  }

  #addAssignment(assignment: Assignment): void {
    const { name, value } = assignment;
    this.assignments.push(assignment);
    if (name === null || name === "seed") this.identifiers.add(marker.setsHiddenState);
    else if (name === "synchronous_commit" && !synchronousLevels.has(value ?? ""))
      this.identifiers.add(marker.commitsAsynchronously);
    else if (name === "all") this.identifiers.add(marker.changesMessageLevel);
    else if (name === messageLevelSetting)
      this.identifiers.add(
        visibleLevels.has(value ?? "") ? marker.changesMessageLevel : marker.hidesWarnings,
      );
  }

  /** The name of the setting may reach `set_config` as an argument. `callee` is the function whose first argument is this string. */
  #addString(token: string, callee = ""): void {
    if (callee === "set_config" || callee === "current_setting") return;
    if (mentionsCommitLevel(token)) this.identifiers.add(marker.commitsAsynchronously);
    if (token.toLowerCase().includes(messageLevelSetting)) this.identifiers.add(marker.hidesWarnings);
  }

  /** Analyzes the body of DO or CREATE FUNCTION. A function may be called and dropped before the gate has read the catalog. */
  #addBodies(tokens: readonly string[], isDo: boolean, depth: number): void {
    for (const [at, token] of tokens.entries()) {
      const before = tokens[at - 1];
      if (isDo && before === "language") {
        if (!["plpgsql", "'plpgsql", '"plpgsql'].includes(token)) this.#addUnknownCode();
      } else if (token[0] === "'" && (isDo || before === "as"))
        this.addCode(tokenize(token.slice(1)), depth + 1);
    }
  }

  /** Analyzes PL/pgSQL's EXECUTE. Returns false if even the command keyword is computed at run time. */
  #addDynamicSql(tokens: readonly string[], depth: number): boolean {
    const at = tokens.indexOf("execute");
    if (at < 0 || afterStaticExecute.has(tokens[at + 1] ?? "")) return true;
    if (!this.#isTrigger) this.identifiers.add(marker.computesNames);
    const expression = tokens.slice(at + 1);
    const first = expression.find((token) => !["pg_catalog", ".", "format", "("].includes(token));
    if (first?.[0] !== "'") return false;
    // A question mark stands for each computed part.
    const fragments = tokenizeFragment(`${stringsIn(expression).join("?")}?`);
    this.addCode(fragments, depth + 1);
    return wordOf(fragments[0]?.tokens[0]) !== null;
  }
}

function stringsIn(tokens: readonly string[]): readonly string[] {
  return tokens.filter((token) => token[0] === "'").map((token) => token.slice(1));
}
