/** Parses the ways in which SQL changes a setting: SET, RESET and `set_config`. */
import { isPlainName, lowerCase, wordOf } from "./tokens.ts";

export interface Assignment {
  /**
   * The setting's name in lower case, or the first keyword of a form such as SET TIME ZONE. It is null if the name is
   * computed or not plain.
   */
  readonly name: string | null;
  /** The value in lower case, or null if it is not a single constant. */
  readonly value: string | null;
  /** Whether the assignment certainly lasts only until the end of the transaction. */
  readonly isLocal: boolean;
}

/** Forms of SET without `=` or TO. */
const specialForms = new Set(
  "role time transaction constraints characteristics authorization session names schema catalog xml".split(
    " ",
  ),
);
const textTypes = new Set(["text", "varchar"]);
/** Longer values are never compared. */
const valueMaxBytes = 32;

/** `at` is the token index of the keyword SET or RESET. */
export function parseSet(tokens: readonly string[], at: number): Assignment {
  const scope = tokens[at + 2] === "." ? "" : tokens[at + 1];
  const isLocal = scope === "local";
  let end = isLocal || scope === "session" ? at + 2 : at + 1;
  const parts = [wordOf(tokens[end++])];
  for (; tokens[end] === "."; end += 2) parts.push(wordOf(tokens[end + 1]));
  const joined = parts.join(".");
  const name = !parts.includes(null) && isPlainName(joined) ? joined : null;
  if (tokens[at] === "reset") return { name, value: "default", isLocal };
  if (tokens[end] === "=" || tokens[end] === "to")
    return { name, value: tokens.length === end + 2 ? constantOf(tokens[end + 1]) : null, isLocal };
  // In dynamic SQL, the rest of the name may follow at run time.
  return { name: specialForms.has(joined) || tokens[end] === "from" ? name : null, value: null, isLocal };
}

export interface SetConfigCall extends Assignment {
  /** The token index of the call's closing parenthesis. */
  readonly end: number;
  /** The call sets a constant or a parameter for the session, so running it again has the same effect. */
  readonly isRepeatable: boolean;
}

/** The calls of `set_config` in a statement, in order. */
export function setConfigCalls(tokens: readonly string[]): readonly SetConfigCall[] {
  const open: number[] = [];
  const calls: SetConfigCall[] = [];
  for (let at = 0; at < tokens.length; at++) {
    if (tokens[at] === "(") open.push(at);
    const from = tokens[at] === ")" ? open.pop() : undefined;
    if (from !== undefined && wordOf(tokens[from - 1]) === "set_config")
      calls.push(parseCall(tokens, from, at));
  }
  // A fragment of dynamic SQL may end inside the call.
  for (const from of open)
    if (wordOf(tokens[from - 1]) === "set_config") calls.push(parseCall(tokens, from, tokens.length));
  return calls;
}

function parseCall(tokens: readonly string[], open: number, end: number): SetConfigCall {
  const valueAt = afterSimpleArgument(tokens, open + 1);
  const scopeAt = valueAt && afterSimpleArgument(tokens, valueAt);
  const first = tokens[open + 1] ?? "";
  const isNamed = valueAt !== null && first[0] === "'" && isPlainName(first.slice(1));
  const value = scopeAt === null ? undefined : tokens[valueAt ?? 0];
  return {
    name: isNamed ? lowerCase(first.slice(1)) : null,
    value: value?.[0] === "'" ? constantOf(value) : null,
    isLocal: tokens[end - 1] === "true" && tokens[end - 2] === ",",
    end,
    isRepeatable: isNamed && scopeAt === end - 1 && tokens[scopeAt] === "false",
  };
}

/** Where the next argument begins if this one is a string or a parameter, perhaps cast to text. */
function afterSimpleArgument(tokens: readonly string[], at: number): number | null {
  if (!isStringOrParameter(tokens[at])) return null;
  const isCast = tokens[at + 1] === ":" && tokens[at + 2] === ":" && textTypes.has(tokens[at + 3] ?? "");
  const end = isCast ? at + 4 : at + 1;
  return tokens[end] === "," ? end + 1 : null;
}

export function isStringOrParameter(token = ""): boolean {
  return token[0] === "'" || token[0] === "$";
}

function constantOf(token = ""): string | null {
  if (valueMaxBytes < token.length) return null;
  return token[0] === "'" || token[0] === '"' ? lowerCase(token.slice(1)) : token;
}
