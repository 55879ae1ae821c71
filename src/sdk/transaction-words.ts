/** Detects statements that begin or finish a transaction in SQL text. */

export type TransactionControl =
  /** No transaction control, or a statement that PostgreSQL rejects inside a transaction anyway. */
  | { readonly kind: "none" }
  | { readonly kind: "begin"; readonly isReadOnly: boolean }
  | { readonly kind: "commit" }
  | { readonly kind: "rollback" }
  /** A statement that cannot be emulated inside the SDK's transaction. */
  | { readonly kind: "refused"; readonly because: string };

/**
 * A fast path: most queries contain none of these keywords, or only inside one statement (`CASE ... END`).
 */
const mentions = /\b(?:begin|start|commit|end|rollback|abort|prepare)\b/i;
const mayHide = /;|^\s*(?:--|\/\*)/;
const begins = /^\s*(?:begin|start|commit|end|rollback|abort|prepare)\b/i;
/** Comments, string literals and quoted identifiers. */
const commentsAndLiterals =
  /--[^\n]*|\/\*[\s\S]*?\*\/|\$((?:[A-Za-z_]\w*)?)\$[\s\S]*?\$\1\$|\b[eE]'[^'\\]*(?:(?:''|\\[\s\S])[^'\\]*)*'|'[^']*(?:''[^']*)*'|"[^"]*"/g;

/** Scanning 4 MB takes 0.8 s. A COMMIT at the end of a longer query is detected only after it has run. */
const textMax = 200_000;

const none: TransactionControl = { kind: "none" };

export function parseTransactionControl(text: string): TransactionControl {
  if (!begins.test(text) && (textMax < text.length || !mentions.test(text) || !mayHide.test(text)))
    return none;
  const plain = text.replace(commentsAndLiterals, (found) => (/^(?:--|\/\*)/.test(found) ? " " : "''"));
  // The END of a function body does not finish a transaction.
  if (/\bbegin\s+atomic\b/i.test(plain)) return none;
  const statements = plain
    .split(";")
    .map((statement) => statement.trim().replace(/\s+/g, " ").toLowerCase())
    .filter((statement) => statement !== "");
  const controls = statements.map(classifyStatement);
  const found = controls.find(({ kind }) => kind !== "none") ?? none;
  if (found === none || statements.length === 1) return found;
  return { kind: "refused", because: "it is in one query string with other statements: send it alone" };
}

function classifyStatement(statement: string): TransactionControl {
  if (/^(?:begin|start transaction)\b/.test(statement)) {
    const [, isolation = "read committed"] =
      /isolation level ([a-z]+(?: (?:un)?committed| read)?)/.exec(statement) ?? [];
    // PostgreSQL takes READ UNCOMMITTED for READ COMMITTED.
    if (!/^read (?:un)?committed$/.test(isolation))
      return {
        kind: "refused",
        because: `the isolation level is READ COMMITTED here, not ${isolation.toUpperCase()}`,
      };
    return { kind: "begin", isReadOnly: /\bread only\b/.test(statement) };
  }
  if (
    /^(?:commit|end|rollback|abort)\b.*\band chain$/.test(statement) ||
    /^prepare transaction\b/.test(statement)
  )
    return {
      kind: "refused",
      because: "it would begin another transaction, or prepare this one for a two-phase commit",
    };
  if (/^(?:commit|end)\b(?! prepared)/.test(statement)) return { kind: "commit" };
  if (/^(?:rollback|abort)\b(?! prepared| to | (?:work|transaction) to )/.test(statement))
    return { kind: "rollback" };
  return none;
}
