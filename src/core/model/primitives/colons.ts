/** Messages are built from nested reasons, each introduced by a colon. A reader can follow two of them in one sentence. */

const colonsMax = 2;
/** Quoted or bracketed text, a colon, or the end of a clause. */
const tokens = /"[^"]*"|`[^`]*`|(?<= )'[^']*'|\([^()]*\)|\{[^{}]*\}|: |[.;] | {2}/g;

/** Puts the rest of a clause in parentheses, from its third colon on. */
export function withoutColonChain(line: string): string {
  let colons = 0;
  let open = 0;
  const close = () => ")".repeat(open);
  const text = line.replace(tokens, (token) => {
    if (token === ": " && colonsMax < ++colons) {
      open++;
      return " (";
    }
    if (!/^[.; ] $/.test(token)) return token;
    const closed = close() + token;
    [colons, open] = [0, 0];
    return closed;
  });
  return text + close();
}

/** Joins with a colon, or starts a new sentence where that would make three. */
export function joinClauses(first: string, second: string): string {
  const joined = `${first}: ${second}`;
  if (joined.split(": ").length - 1 <= colonsMax) return joined;
  if (second.startsWith("holdfast ")) return `${first}. Run: ${second}`;
  // A word with a hyphen or a digit is a name.
  return `${first}. ${second.replace(/^[a-z](?=[a-z]*,? )/, (letter) => letter.toUpperCase())}`;
}
