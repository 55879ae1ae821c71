/** Splits a SQL dump into statements, including the data rows that follow COPY. */

export interface SqlPart {
  readonly text: string;
  /** The 1-based line on which the statement starts. */
  readonly line: number;
  /** Only for `COPY ... FROM stdin`. */
  readonly rows?: string;
}

const token =
  /'(?:[^']|'')*'|"[^"]*"|\$(\w*)\$[\s\S]*?\$\1\$|--[^\n]*|\/\*[\s\S]*?\*\/|;|[^;'"$/\\-]+|[\s\S]/y;

/**
 * Skips psql meta-commands (`\connect`, `\restrict`), and statements that create, alter or drop a database.
 */
export function* splitDump(sql: string): Generator<SqlPart> {
  let [from, at, line] = [0, 0, 1];
  while (at < sql.length) {
    if (sql[at] === "\\" && stripLeadingComments(sql.slice(from, at)) === "") {
      const end = endOfLine(sql, at);
      line += linesIn(sql.slice(from, end));
      from = at = end;
      continue;
    }
    token.lastIndex = at;
    const found = token.exec(sql)?.[0] ?? "";
    at += found.length;
    if (found !== ";" && at < sql.length) continue;
    const whole = sql.slice(from, at);
    const text = stripLeadingComments(whole);
    const startLine = line + linesIn(whole.slice(0, Math.max(0, whole.indexOf(text.slice(0, 20)))));
    line += linesIn(whole);
    from = at;
    if (/^copy\b[\s\S]*\bfrom\s+stdin\b/i.test(text)) {
      const rowsFrom = endOfLine(sql, at);
      const end = sql.indexOf("\n\\.", rowsFrom - 1);
      const rowsEnd = end < 0 ? sql.length : end + 1;
      const rows = sql.slice(rowsFrom, rowsEnd);
      from = at = endOfLine(sql, rowsEnd);
      line += linesIn(sql.slice(rowsFrom - 1, from));
      yield { text, line: startLine, rows };
    } else if (text !== "" && text !== ";" && !/^(create|drop|alter) database\b/i.test(text))
      yield { text, line: startLine };
  }
}

function stripLeadingComments(text: string): string {
  return text.replace(/^(?:\s+|--[^\n]*|\/\*[\s\S]*?\*\/)+/, "").trim();
}

function endOfLine(text: string, at: number): number {
  const end = text.indexOf("\n", at);
  return end < 0 ? text.length : end + 1;
}

function linesIn(text: string): number {
  return text.split("\n").length - 1;
}
