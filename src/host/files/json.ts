/** Parses hand-written JSON. Errors give the line and column, and never quote the text. */
import { type ErrorCode, HoldfastError } from "../../core/model/error-code.ts";

/**
 * Errors of `JSON.parse` quote the text around a fault, which may be a password. This one names only the
 * position.
 */
export function parseJson(text: string, path: string, code: ErrorCode = "HOLDFAST_FILE_UNREADABLE"): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const { at, wrong } = findJsonFault(text);
    const before = text.slice(0, at).split("\n");
    throw new HoldfastError(
      code,
      `${path}:${before.length}:${(before.at(-1) as string).length + 1}: ${wrong}`,
    );
  }
}

interface JsonFault {
  /** Index into the text. */
  readonly at: number;
  readonly wrong: string;
}

const depthMax = 100;

/** Finds the fault in a text that `JSON.parse` refuses. */
function findJsonFault(text: string): JsonFault {
  const scan = new Scan(text);
  return (
    scan.value(0) ?? {
      at: scan.skipSpace(),
      wrong: "there is text after the end of the JSON value",
    }
  );
}

class Scan {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  skipSpace(): number {
    this.#consume(/[ \t\r\n]*/y);
    return this.#at;
  }

  /** Scans one value. Returns its first error, or null if it is valid. */
  value(depth: number): JsonFault | null {
    const at = this.skipSpace();
    if (depthMax < depth) return { at, wrong: "it is nested too deeply" };
    switch (this.#text[at]) {
      case undefined:
        return { at, wrong: at === 0 ? "the file is empty" : "the text ends where a value is expected" };
      case "{":
        return this.#list("}", () => this.#member(depth));
      case "[":
        return this.#list("]", () => this.value(depth + 1));
      case '"':
        return this.#string();
      default:
        if (this.#consume(/(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.+-])/y))
          return null;
        if (this.#consume(/\/[/*]|#/y)) return { at, wrong: "JSON has no comments: remove this one" };
        return { at, wrong: "a value is expected here; text needs double quotes" };
    }
  }

  #list(close: "}" | "]", item: () => JsonFault | null): JsonFault | null {
    this.#at += 1;
    this.skipSpace();
    if (this.#consumeCharacter(close)) return null;
    for (;;) {
      const fault = item();
      if (fault) return fault;
      const at = this.skipSpace();
      if (this.#consumeCharacter(close)) return null;
      if (!this.#consumeCharacter(","))
        return {
          at,
          wrong:
            at === this.#text.length
              ? `the text ends before its "${close}"`
              : `a comma or "${close}" is missing here`,
        };
      if (this.#text[this.skipSpace()] === close) return { at, wrong: `remove the comma before "${close}"` };
    }
  }

  #member(depth: number): JsonFault | null {
    const at = this.skipSpace();
    if (this.#consume(/\/[/*]|#/y)) return { at, wrong: "JSON has no comments: remove this one" };
    if (this.#text[at] !== '"') return { at, wrong: "a name in double quotes is expected here" };
    const fault = this.#string();
    if (fault) return fault;
    const colon = this.skipSpace();
    return this.#consumeCharacter(":")
      ? this.value(depth + 1)
      : { at: colon, wrong: "a colon is missing here" };
  }

  #string(): JsonFault | null {
    const begin = this.#at;
    this.#consume(/"(?:[^"\\\p{Cc}]|[\x7f-\x9f]|\\(?:["\\/bfnrt]|u[\da-fA-F]{4}))*/uy);
    const at = this.#at;
    if (this.#consumeCharacter('"')) return null;
    if (this.#text[at] === "\\") return { at, wrong: 'a backslash is not escaped here; write it as "\\\\"' };
    return { at: begin, wrong: "a string in double quotes is not closed on its line" };
  }

  #consumeCharacter(character: string): boolean {
    if (this.#text[this.#at] !== character) return false;
    this.#at += 1;
    return true;
  }

  #consume(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text);
    if (found) this.#at += found[0].length;
    return found !== null;
  }
}

/** Returns null for invalid JSON. */
export function jsonIfAny(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
