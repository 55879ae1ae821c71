/** Shows what the instances of a service print, each line with its region, and keeps their files small. */
import { closeSync, openSync, readSync, statSync, truncateSync } from "node:fs";
import { StringDecoder } from "node:string_decoder";
import { stripVTControlCharacters } from "node:util";

/** A larger file is truncated. The process appends, so it is unaffected. */
const fileMaxBytes = 64 * 2 ** 20;
const chunkBytes = 2 ** 18;
const everyMs = 150;
/** The limit per drill, because every request repeats the same error. */
const shownErrorsMax = 5;
const errorReasonPattern = /(Error|Exception)\b.*:|panic:|fatal|already (running|in use)/i;
/** What drivers say when a connection breaks. Frameworks print lines of their own before it. */
const databaseErrorPattern = /connect|terminat|clos(ed|ing)|database|sql|\bpg\b|read-only|shutting down/i;
const refusalPattern = /\b(could not|cannot|can't|unable to|not found|no such)\b/i;
const errorPattern = /error|exception|fatal|panic|fail|refused/i;

export class ServiceLog {
  readonly #file: string;
  readonly #onLine: (line: string) => void;
  readonly #timer: NodeJS.Timeout;
  readonly #buffer = Buffer.allocUnsafe(chunkBytes);
  #decoder = new StringDecoder("utf8");
  #offset = 0;
  #partialLine = "";
  #suppressed = 0;
  #shown = 0;
  /** Under load, only error lines are shown. */
  isBrief = false;
  readonly lines: string[] = [];
  #error: string | null = null;
  #databaseError: string | null = null;

  constructor(file: string, onLine: (line: string) => void) {
    this.#file = file;
    this.#onLine = onLine;
    this.#timer = setInterval(() => this.read(), everyMs);
  }

  /** Flushes the remaining lines, so that the file can be removed. */
  close(): void {
    clearInterval(this.#timer);
    this.#suppressed = 0;
    this.read();
  }

  read(): void {
    const size = statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0;
    if (size < this.#offset) this.#offset = 0;
    if (size === this.#offset) return;
    const fd = openSync(this.#file, "r");
    try {
      for (let read = 1; read > 0; this.#offset += read) {
        read = readSync(fd, this.#buffer, 0, chunkBytes, this.#offset);
        const lines = (this.#partialLine + this.#decoder.write(this.#buffer.subarray(0, read))).split("\n");
        this.#partialLine = lines.pop() ?? "";
        for (const line of lines) this.#handleLine(line);
      }
    } finally {
      closeSync(fd);
    }
    if (fileMaxBytes < this.#offset) {
      truncateSync(this.#file);
      this.#offset = 0;
    }
  }

  clearError(): void {
    this.read();
    this.#error = this.#databaseError = null;
  }

  /** The first error since `clearError`, preferring database errors. Null if there was none. */
  get firstError(): string | null {
    this.read();
    return this.#databaseError ?? this.#error;
  }

  /** The line that best explains why the process exited. */
  get lastWords(): string {
    this.read();
    const last = [...this.lines, this.#partialLine]
      .map(shortened)
      .filter((line) => line !== "")
      .slice(-80);
    const lastWith = (pattern: RegExp) => last.findLast((line) => pattern.test(line));
    return lastWith(errorReasonPattern) ?? lastWith(refusalPattern) ?? last.at(-1) ?? "";
  }

  #handleLine(line: string): void {
    this.lines.push(line);
    if (this.lines.length > 200) this.lines.shift();
    if (errorReasonPattern.test(line)) this.#error ??= shortened(line);
    if (errorReasonPattern.test(line) && databaseErrorPattern.test(line))
      this.#databaseError ??= shortened(line);
    if (this.isBrief && (this.#shown >= shownErrorsMax || !errorPattern.test(line))) {
      this.#suppressed++;
      return;
    }
    if (this.isBrief) this.#shown++;
    else if (this.#suppressed > 0) {
      this.#onLine(`... ${this.#suppressed} more lines in ${this.#file}`);
      this.#suppressed = this.#shown = 0;
    }
    this.#onLine(line.replace(/\r$/, ""));
  }
}

/** Strips the timestamp, process and request prefixes that loggers add. */
function shortened(line: string): string {
  const text = stripVTControlCharacters(line)
    .trim()
    .replace(/^(\[[^\]]*\d[^\]]*\] +)+/, "");
  return text.length <= 200 ? text : `${text.slice(0, 200).replace(/\s+\S*$/, "")} ...`;
}
