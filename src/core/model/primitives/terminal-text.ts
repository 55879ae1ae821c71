/** Makes users' text safe for a terminal. */

/**
 * Replaces tabs and control characters, so that a text stays within its line and cannot move the cursor or change colours. The two
 * joiners stay, because emoji and Persian words need them.
 */
export function terminalText(text: string): string {
  return text.replaceAll("\t", " ").replace(/(?!\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, "\u00b7");
}

/** Applies `terminalText` to every string of a JSON value. A view that is printed through it is safe in the fields that it gains later. */
export function forTerminal<T>(value: T): T {
  if (typeof value === "string") return terminalText(value) as T;
  if (Array.isArray(value)) return value.map(forTerminal) as T;
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => [terminalText(key), forTerminal(one)]),
  ) as T;
}
