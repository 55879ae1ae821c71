/**
 * The SQL tokenizer of the edge and the gate. Its time is linear in the length of the text, whatever that contains.
 * Source: PostgreSQL 18, "Lexical Structure".
 *
 * A text has one byte per character. Keywords and identifiers become lower case. A string of any kind becomes `'` and its content, and a
 * quoted identifier `"` and its content; backslash escapes are not decoded. Each character of an operator is a token.
 */

export interface Tokenized {
  readonly sql: string;
  readonly tokens: readonly string[];
}

/** NAMEDATALEN - 1: PostgreSQL truncates longer names. */
export const nameMaxBytes = 63;

const quote = 0x27;
const backslash = 0x5c;
const dollar = 0x24;

/** The last result is cached, because a text is classified and then analyzed for its effects. */
let last: { readonly sql: string; readonly statements: readonly Tokenized[] | null } | null = null;

/** Splits a text into statements. Returns null if the text is malformed, or its meaning depends on the session's settings. */
export function tokenize(sql: string): readonly Tokenized[] | null {
  if (last?.sql !== sql) last = { sql, statements: tokenizeUnambiguous(sql) };
  return last.statements;
}

/** The tokens of a fragment of dynamic SQL, which may end anywhere. */
export function tokenizeFragment(sql: string): readonly Tokenized[] {
  return new Lexer(sql, false).statements;
}

/**
 * `standard_conforming_strings` decides where `'\'` ends. PostgreSQL runs nothing of a malformed text, so if only one reading is
 * well-formed, only that one can have an effect.
 */
function tokenizeUnambiguous(sql: string): readonly Tokenized[] | null {
  const standard = new Lexer(sql, false);
  const interpretations = standard.dependsOnEscapes ? [standard, new Lexer(sql, true)] : [standard];
  if (interpretations.some(({ isAmbiguous }) => isAmbiguous)) return null;
  const [only, second] = interpretations.filter(({ isMalformed }) => !isMalformed);
  return only === undefined || second !== undefined ? null : only.statements;
}

class Lexer {
  readonly statements: Tokenized[] = [];
  isMalformed = false;
  /** The text has a Unicode identifier, or depends on the encoding: in SJIS, the second byte of a character can look like punctuation. */
  isAmbiguous = false;
  /** A plain string has a backslash before a quote. */
  dependsOnEscapes = false;
  readonly #sql: string;
  readonly #hasEscapes: boolean;
  #tokens: string[] = [];
  #statementAt = 0;
  #depth = 0;

  /** `hasEscapes`: `standard_conforming_strings` is off. */
  constructor(sql: string, hasEscapes: boolean) {
    this.#sql = sql;
    this.#hasEscapes = hasEscapes;
    for (let at = 0; at < sql.length;) at = this.#token(at);
    this.#endStatement(sql.length);
  }

  /** Like the methods below, returns where the next token begins. */
  #token(at: number): number {
    const sql = this.#sql;
    const code = sql.charCodeAt(at);
    if (code <= 0x20) return at + 1;
    if (isLetter(code)) return this.#word(at);
    if (isDigit(code)) return this.#add(at, endOfDigits(sql, at));
    switch (sql[at]) {
      case "'":
        return this.#string(at, this.#hasEscapes);
      case '"':
        return this.#quotedIdentifier(at);
      case "$":
        return this.#dollar(at);
      case "-":
        return sql[at + 1] === "-" ? endOfLine(sql, at) : this.#add(at, at + 1);
      case "/":
        return sql[at + 1] === "*" ? this.#comment(at) : this.#add(at, at + 1);
      case ";":
        return this.#depth === 0 ? this.#endStatement(at + 1) : this.#add(at, at + 1);
      case "(":
      case ")":
        this.#depth += sql[at] === "(" ? 1 : -1;
        return this.#add(at, at + 1);
      case "\\":
        this.isMalformed = true;
        this.isAmbiguous ||= 0x7f < sql.charCodeAt(at - 1);
        // In a fragment this is an escape, such as `\n`.
        return at + 2;
      default:
        return this.#add(at, at + 1);
    }
  }

  #add(from: number, to: number): number {
    this.#tokens.push(this.#sql.slice(from, to));
    return to;
  }

  #endStatement(end: number): number {
    if (this.#tokens.length > 0) {
      this.statements.push({ sql: this.#sql.slice(this.#statementAt, end), tokens: this.#tokens });
      this.#tokens = [];
    }
    this.#statementAt = end;
    return end;
  }

  #unterminated(): number {
    this.isMalformed = true;
    return this.#sql.length;
  }

  #word(from: number): number {
    const sql = this.#sql;
    let end = from + 1;
    while (end < sql.length && isWordPart(sql.charCodeAt(end))) end++;
    const word = lowerCase(sql.slice(from, end));
    if (word === "e" && sql[end] === "'") return this.#string(end, true);
    if (word === "u" && sql.startsWith('&"', end)) this.isAmbiguous = true;
    this.#tokens.push(word);
    return end;
  }

  #string(from: number, hasEscapes: boolean): number {
    const sql = this.#sql;
    let token = "'";
    let partAt = from + 1;
    for (let at = sql.indexOf("'", partAt); 0 <= at; at = sql.indexOf("'", at + 1)) {
      if (this.#isEscaped(at, hasEscapes)) continue;
      const isDoubled = sql[at + 1] === "'";
      token += sql.slice(partAt, isDoubled ? at + 1 : at);
      const next = isDoubled ? at + 1 : continuationAfter(sql, at + 1);
      if (next === null) {
        this.#tokens.push(token);
        return at + 1;
      }
      at = next;
      partAt = next + 1;
    }
    return this.#unterminated();
  }

  #isEscaped(quoteAt: number, hasEscapes: boolean): boolean {
    let count = 0;
    while (this.#sql.charCodeAt(quoteAt - 1 - count) === backslash) count++;
    if (count === 0) return false;
    this.isAmbiguous ||= 0x7f < this.#sql.charCodeAt(quoteAt - 1 - count);
    if (count % 2 === 0) return false;
    this.dependsOnEscapes ||= !hasEscapes;
    return hasEscapes;
  }

  #quotedIdentifier(from: number): number {
    const sql = this.#sql;
    let end = sql.indexOf('"', from + 1);
    let token = sql.slice(from, end);
    while (0 <= end && sql[end + 1] === '"') {
      const partAt = end + 1;
      end = sql.indexOf('"', partAt + 1);
      token += sql.slice(partAt, end);
    }
    if (end < 0) return this.#unterminated();
    this.#tokens.push(token);
    return end + 1;
  }

  /** A parameter, or a dollar-quoted string. */
  #dollar(from: number): number {
    const sql = this.#sql;
    if (isDigit(sql.charCodeAt(from + 1))) return this.#add(from, endOfDigits(sql, from + 1));
    let tagEnd = from + 1;
    while (sql[tagEnd] !== "$" && isWordPart(sql.charCodeAt(tagEnd))) tagEnd++;
    if (sql[tagEnd] !== "$") {
      this.isAmbiguous ||= 0x7f < sql.charCodeAt(tagEnd - 1);
      return this.#add(from, from + 1);
    }
    const tag = sql.slice(from, tagEnd + 1);
    // A tag has no dollar sign inside, so no comparison reads past the next one.
    for (let at = sql.indexOf("$", tagEnd + 1); 0 <= at; at = sql.indexOf("$", at + 1)) {
      if (!sql.startsWith(tag, at)) continue;
      this.#tokens.push(`'${sql.slice(tagEnd + 1, at)}`);
      return at + tag.length;
    }
    return this.#unterminated();
  }

  /** Block comments nest. */
  #comment(from: number): number {
    const sql = this.#sql;
    let depth = 0;
    for (let at = from; at < sql.length; at++) {
      if (sql[at] === "/" && sql[at + 1] === "*") depth++;
      else if (sql[at] === "*" && sql[at + 1] === "/") depth--;
      else continue;
      at++;
      if (depth === 0) return at + 1;
    }
    return this.#unterminated();
  }
}

/** A string continues after whitespace that contains a line break. Returns the position of that quote. */
function continuationAfter(sql: string, from: number): number | null {
  let hasLineBreak = false;
  for (let at = from; at < sql.length; at++) {
    if (sql[at] === "-" && sql[at + 1] === "-") at = endOfLine(sql, at);
    const code = sql.charCodeAt(at);
    if (0x20 < code) return code === quote && hasLineBreak ? at : null;
    hasLineBreak ||= code === 0x0a || code === 0x0d;
  }
  return null;
}

function endOfLine(sql: string, from: number): number {
  let end = from;
  while (end < sql.length && sql[end] !== "\n" && sql[end] !== "\r") end++;
  return end;
}

export function endOfDigits(sql: string, from: number): number {
  let end = from;
  while (end < sql.length && isDigit(sql.charCodeAt(end))) end++;
  return end;
}

export function isDigit(code: number): boolean {
  return 0x30 <= code && code <= 0x39;
}

function isLetter(code: number): boolean {
  return (0x61 <= code && code <= 0x7a) || (0x41 <= code && code <= 0x5a) || code === 0x5f || 0x7f < code;
}

function isWordPart(code: number): boolean {
  return isLetter(code) || isDigit(code) || code === dollar;
}

export function isAscii(text: string): boolean {
  for (let at = 0; at < text.length; at++) if (0x7f < text.charCodeAt(at)) return false;
  return true;
}

/** Changes only ASCII letters: other bytes may be parts of a character. */
export function lowerCase(text: string): string {
  if (isAscii(text)) return text.toLowerCase();
  let lower = "";
  for (const character of text) lower += character <= "Z" ? character.toLowerCase() : character;
  return lower;
}

/** The keyword or identifier in a token, as PostgreSQL stores it, or null for any other token. */
export function identifierOf(token = ""): string | null {
  if (token[0] === '"') return token.slice(1, 1 + nameMaxBytes);
  return isLetter(token.charCodeAt(0)) ? token.slice(0, nameMaxBytes) : null;
}

/** Returns the keyword or identifier in lower case, even if it was quoted. */
export function wordOf(token = ""): string | null {
  const identifier = identifierOf(token);
  return identifier !== null && token[0] === '"' ? lowerCase(identifier) : identifier;
}

/** Whether the name has only ASCII letters, digits, underscores and dots, so that it needs no escape in any string or encoding. */
export function isPlainName(name: string): boolean {
  for (let at = 0; at < name.length; at++) {
    const code = name.charCodeAt(at);
    if (0x7f < code || !(isLetter(code) || isDigit(code) || name[at] === ".")) return false;
  }
  return name !== "";
}
