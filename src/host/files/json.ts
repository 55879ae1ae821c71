/** Parses hand-written JSON. Errors give the line and column, and never quote the text. */
import { type ErrorCode, HoldfastError } from "../../core/model/error-code.ts";

export function parseJson(text: string, path: string, code: ErrorCode = "HOLDFAST_FILE_UNREADABLE"): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const { message } = error as SyntaxError;
    // For an unexpected token, the message has no position, and quotes the text around it, which may be a password.
    const [, wrong, position] = /^([^"]+?)(?: in JSON)? at position (\d+)/.exec(message) ?? [];
    const before = text.slice(0, position ? Number(position) : validPrefixLength(text)).split("\n");
    const location = `${path}:${before.length}:${(before.at(-1) as string).length + 1}`;
    throw new HoldfastError(
      code,
      `${location}: invalid JSON: ${wrong ?? "Expected a value, with any text in double quotes"}`,
    );
  }
}

/** Finds the first unexpected token by bisection. */
function validPrefixLength(text: string): number {
  let [valid, invalid] = [0, text.length + 1];
  while (valid + 1 < invalid) {
    const middle = Math.floor((valid + invalid) / 2);
    try {
      JSON.parse(text.slice(0, middle));
      valid = middle;
    } catch (error) {
      if ((error as SyntaxError).message.endsWith("is not valid JSON")) invalid = middle;
      else valid = middle;
    }
  }
  return valid;
}

/** Returns null for invalid JSON. */
export function jsonIfAny(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
