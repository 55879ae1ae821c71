/** Caches the analysis of SQL texts: drivers send the same few again and again. */
import { endOfDigits, isDigit } from "./tokens.ts";

const entriesMax = 2000;
const textMaxBytes = 4096;

export class TextCache<T> {
  readonly #entries = new Map<string, { readonly value: T; readonly ignoresNumbers: boolean }>();
  readonly #analyze: (sql: string) => T;
  readonly #ignoresNumbers: (value: T) => boolean;

  /** `ignoresNumbers`: whether a result holds for the same text with any other numeric constants. */
  constructor(analyze: (sql: string) => T, ignoresNumbers: (value: T) => boolean) {
    this.#analyze = analyze;
    this.#ignoresNumbers = ignoresNumbers;
  }

  /** Returns the analysis of the SQL text in a Parse message. */
  ofStatement(sql: string): T {
    return textMaxBytes < sql.length ? this.#analyze(sql) : this.#entry(sql).value;
  }

  /** A simple query contains its parameters. Queries that differ only in numbers share an entry. */
  ofQuery(sql: string): T {
    const key = textMaxBytes < sql.length ? null : keyOf(sql);
    const entry = key === null ? null : this.#entry(key);
    return entry !== null && (entry.ignoresNumbers || key === sql) ? entry.value : this.#analyze(sql);
  }

  #entry(sql: string) {
    let entry = this.#entries.get(sql);
    if (entry === undefined) {
      if (entriesMax <= this.#entries.size) this.#entries.clear();
      const copy = copyString(sql);
      const value = this.#analyze(copy);
      entry = { value, ignoresNumbers: this.#ignoresNumbers(value) };
      this.#entries.set(copy, entry);
    }
    return entry;
  }
}

/** A copy to store: a slice would keep its whole source in memory. */
export function copyString(text: string): string {
  return Buffer.from(text, "latin1").toString("latin1");
}

let lastQuery = "";
let lastKey: string | null = "";

/** Several caches look up the same query one after the other. */
function keyOf(sql: string): string | null {
  // The edge's ticket query has a string and a comment, but never varies.
  if (sql.startsWith("savepoint holdfast_")) return sql;
  if (sql !== lastQuery) lastKey = withoutNumbers(sql);
  lastQuery = sql;
  return lastKey;
}

/** Replaces numeric constants by 0. Returns null if the text may have a string or a comment, and such texts seldom repeat. */
function withoutNumbers(sql: string): string | null {
  if (
    sql.includes("'") ||
    sql.includes("$") ||
    sql.includes("/*") ||
    sql.includes("--") ||
    sql.includes("\\")
  )
    return null;
  let key = "";
  let copiedTo = 0;
  let isQuoted = false;
  for (let at = 0; at < sql.length; at++) {
    const code = sql.charCodeAt(at);
    if (code === 0x22) isQuoted = !isQuoted;
    if (isQuoted || !isDigit(code) || !" (,=-".includes(sql[at - 1] ?? " ")) continue;
    key += `${sql.slice(copiedTo, at)}0`;
    copiedTo = endOfDigits(sql, at);
    at = copiedTo - 1;
  }
  return key + sql.slice(copiedTo);
}
