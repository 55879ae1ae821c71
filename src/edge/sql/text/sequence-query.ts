/** Recognizes how drivers query the ID of the last insert: a SELECT of only `lastval()` or `currval(...)`. */
import { isStringOrParameter } from "./assignment.ts";
import { identifierOf } from "./tokens.ts";

/** The parts of such a query, as SQL text. */
export interface SequenceQuery {
  readonly call: string;
  /** The argument of `currval`, or null if the query calls `lastval`. */
  readonly sequence: string | null;
  /** A cast, an alias, both or nothing. */
  readonly castAndAlias: string;
}

export function parseSequenceQuery(tokens: readonly string[]): SequenceQuery | null {
  let at = 0;
  const take = (...expected: readonly string[]): boolean => {
    const matches = expected.every((token, offset) => tokens[at + offset] === token);
    if (matches) at += expected.length;
    return matches;
  };
  const takeCall = (name: string) => take(name, "(") || take("pg_catalog", ".", name, "(");
  const takeName = () => identifierOf(tokens[at++]) !== null;
  const takeOptionalCast = () => !take(":", ":") || takeName();
  const takeArgument = () => {
    const token = tokens[at++] ?? "";
    return isStringOrParameter(token) && !token.includes("\\") && takeOptionalCast();
  };
  const takeSequence = () =>
    takeCall("pg_get_serial_sequence")
      ? takeArgument() && take(",") && takeArgument() && take(")")
      : takeArgument();

  if (!take("select")) return null;
  const isCurrval = takeCall("currval");
  const sequenceAt = at;
  if (!(isCurrval ? takeSequence() : takeCall("lastval")) || !take(")")) return null;
  const restAt = at;
  if (!takeOptionalCast() || (take("as") && !takeName()) || at !== tokens.length) return null;
  return {
    call: sqlOf(tokens.slice(1, restAt)),
    sequence: isCurrval ? sqlOf(tokens.slice(sequenceAt, restAt - 1)) : null,
    castAndAlias: sqlOf(tokens.slice(restAt)),
  };
}

function sqlOf(tokens: readonly string[]): string {
  const written = tokens.map((token) => {
    const [first] = token;
    if (first === "'" || first === '"')
      return first + token.slice(1).replaceAll(first, first + first) + first;
    return token === "as" ? " as " : token;
  });
  return written.join("");
}
