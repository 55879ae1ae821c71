/** Finds SQL that may use the backend's process ID as the session's identity. A new session has another ID. */
import { readOnlyWords, setOf } from "./functions.ts";
import { wordOf } from "./tokens.ts";

export const processIdFunction = "pg_backend_pid";
const storingWords = setOf("insert update delete merge copy into create alter call set_config");
const sessionInfoFunctions = setOf(
  "inet_server_addr inet_server_port inet_client_addr inet_client_port current_schemas txid_current",
);
/** Functions whose arguments FROM separates. */
const functionsWithFrom = setOf("extract substring trim overlay");
const afterFromClause = setOf("where group having window order limit offset for select loop");

/**
 * Whether a statement may store `pg_backend_pid()`, or compare it with a stored ID. It does not if it only looks the session up in system
 * views, or returns the ID to the client. `isInCode`: it is part of a function, whose caller may store the result.
 */
export function dependsOnProcessId(tokens: readonly string[], isInCode: boolean): boolean {
  const words = tokens.map((token) => wordOf(token) ?? "");
  if (!words.includes(processIdFunction)) return false;
  if (words.some((word) => storingWords.has(word))) return true;
  const sources = sourcesOf(tokens, words);
  if (isInCode) return sources.length === 0 || !sources.every(isSystemName);
  const callees = words.filter(
    (word, at) =>
      word !== "" && tokens[at + 1] === "(" && !readOnlyWords.has(word) && !sessionInfoFunctions.has(word),
  );
  return ![...sources, ...callees].every(isSystemName);
}

/** The first word of each item of a FROM clause. */
function sourcesOf(tokens: readonly string[], words: readonly string[]): readonly string[] {
  const sources: string[] = [];
  const outermost = { callee: "", isInFrom: false };
  const levels: (typeof outermost)[] = [];
  for (const [at, token] of tokens.entries()) {
    const level = levels.at(-1) ?? outermost;
    const [previous = "", next = ""] = [tokens[at - 1], words[at + 1]];
    if (token === "(") levels.push({ callee: previous, isInFrom: false });
    else if (token === ")") levels.pop();
    else if (afterFromClause.has(token)) level.isInFrom = false;
    else if (token === "from" && previous !== "distinct" && !functionsWithFrom.has(level.callee)) {
      level.isInFrom = true;
      sources.push(next);
    } else if (token === "join" || (token === "," && level.isInFrom && !readOnlyWords.has(next)))
      sources.push(next);
  }
  return sources;
}

function isSystemName(word: string): boolean {
  return word.startsWith("pg_");
}
