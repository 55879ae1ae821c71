/** Finds SQL that may use the backend's process ID as the session's identity. A new session has another ID. */
import { readOnlyWords, setOf } from "./functions.ts";
import { wordOf } from "./tokens.ts";

export const processIdFunction = "pg_backend_pid";
const storingWords = setOf("insert update delete merge copy into create alter call set_config");

/**
 * Whether a statement may store `pg_backend_pid()`, or compare it with a stored ID. It does not if it only looks the session up in system
 * views, or returns the ID to the client. `isInCode`: it is part of a function, whose caller may store the result.
 */
export function dependsOnProcessId(tokens: readonly string[], isInCode: boolean): boolean {
  const words = tokens.map((token) => wordOf(token) ?? "");
  if (!words.includes(processIdFunction)) return false;
  if (words.some((word) => storingWords.has(word))) return true;
  const sources = words.filter((_, at) => tokens[at - 1] === "from" || tokens[at - 1] === "join");
  if (isInCode) return sources.length === 0 || !sources.every(isSystemName);
  const callees = words.filter(
    (word, at) => word !== "" && tokens[at + 1] === "(" && !readOnlyWords.has(word),
  );
  return ![...sources, ...callees].every(isSystemName);
}

function isSystemName(word: string): boolean {
  return word.startsWith("pg_");
}
