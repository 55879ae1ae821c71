/**
 * The only quoting of identifiers, literals and function bodies in SQL (`test/adapters/postgres/server/sql-rules.test.ts`).
 * The results do not depend on the session's settings, and may be nested.
 */

export function quoteIdentifier(name: string): string {
  return `"${withoutNul(name).replaceAll('"', '""')}"`;
}

/** A string literal. With a backslash it takes the `E` form, whose meaning `standard_conforming_strings` does not change. */
export function quoteText(text: string): string {
  const quoted = `'${withoutNul(text).replaceAll("'", "''")}'`;
  return text.includes("\\") ? `E${quoted.replaceAll("\\", "\\\\")}` : quoted;
}

/**
 * The body of a function or `do` block, in dollar quotes. Quoting an identifier does not protect it inside dollar quotes, so the tag
 * is one that the body does not contain.
 */
export function quoteBody(body: string): string {
  let tag = "$holdfast";
  for (let number = 1; body.includes(tag); number++) tag = `$holdfast${number}`;
  return `${tag}$${withoutNul(body)}${tag}$`;
}

/** The protocol ends a statement at a NUL byte. No name or text in PostgreSQL contains one. */
function withoutNul(text: string): string {
  if (text.includes("\0")) throw new RangeError(`SQL cannot contain a NUL byte: ${JSON.stringify(text)}`);
  return text;
}
