/** Shows what the instances of a service print, each line with its region, and keeps their files small. */
import { closeSync, openSync, readSync, statSync, truncateSync } from "node:fs";
import { StringDecoder } from "node:string_decoder";
import { stripVTControlCharacters } from "node:util";

/** A larger file is truncated. The process appends, so it is unaffected. */
const fileMaxBytes = 64 * 2 ** 20;
const chunkBytes = 2 ** 18;
const everyMs = 150;
/** The limit per drill, because every request repeats the same error. */
const troublesMax = 5;
const isReason = /(Error|Exception)\b.*:|panic:|fatal|already (running|in use)/i;
/** What drivers say when a connection breaks. Frameworks print lines of their own before it. */
const isAboutDatabase = /connect|terminat|clos(ed|ing)|database|sql|\bpg\b|read-only|shutting down/i;
const isRefusal = /\b(could not|cannot|can't|unable to|not found|no such)\b/i;
const isTrouble = /error|exception|fatal|panic|fail|refused/i;

export class ServiceLog {
  readonly #file: string;
  readonly #tell: (line: string) => void;
  readonly #timer: NodeJS.Timeout;
  readonly #buffer = Buffer.allocUnsafe(chunkBytes);
  #decoder = new StringDecoder("utf8");
  #at = 0;
  #rest = "";
  #left = 0;
  #shown = 0;
  /** Under load, only error lines are shown. */
  isBrief = false;
  readonly lines: string[] = [];
  #error: string | null = null;
  #databaseError: string | null = null;

  constructor(file: string, tell: (line: string) => void) {
    this.#file = file;
    this.#tell = tell;
    this.#timer = setInterval(() => this.read(), everyMs);
  }

  /** Flushes the remaining lines, so that the file can be removed. */
  close(): void {
    clearInterval(this.#timer);
    this.#left = 0;
    this.read();
  }

  read(): void {
    const size = statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0;
    if (size < this.#at) this.#at = 0;
    if (size === this.#at) return;
    const fd = openSync(this.#file, "r");
    try {
      for (let read = 1; read > 0; this.#at += read) {
        read = readSync(fd, this.#buffer, 0, chunkBytes, this.#at);
        const lines = (this.#rest + this.#decoder.write(this.#buffer.subarray(0, read))).split("\n");
        this.#rest = lines.pop() ?? "";
        for (const line of lines) this.#take(line);
      }
    } finally {
      closeSync(fd);
    }
    if (fileMaxBytes < this.#at) {
      truncateSync(this.#file);
      this.#at = 0;
    }
  }

  forgetTrouble(): void {
    this.read();
    this.#error = this.#databaseError = null;
  }

  /** The first error since `clearError`, preferring database errors. Null if there was none. */
  get trouble(): string | null {
    this.read();
    return this.#databaseError ?? this.#error;
  }

  /** The line that best explains why the process exited. */
  get lastWords(): string {
    this.read();
    const last = [...this.lines, this.#rest]
      .map(shortened)
      .filter((line) => line !== "")
      .slice(-80);
    const lastWith = (pattern: RegExp) => last.findLast((line) => pattern.test(line));
    return lastWith(isReason) ?? lastWith(isRefusal) ?? last.at(-1) ?? "";
  }

  #take(line: string): void {
    this.lines.push(line);
    if (this.lines.length > 200) this.lines.shift();
    if (isReason.test(line)) this.#error ??= shortened(line);
    if (isReason.test(line) && isAboutDatabase.test(line)) this.#databaseError ??= shortened(line);
    if (this.isBrief && (this.#shown >= troublesMax || !isTrouble.test(line))) {
      this.#left++;
      return;
    }
    if (this.isBrief) this.#shown++;
    else if (this.#left > 0) {
      this.#tell(`... ${this.#left} more lines in ${this.#file}`);
      this.#left = this.#shown = 0;
    }
    this.#tell(line.replace(/\r$/, ""));
  }
}

/** Strips the timestamp, process and request prefixes that loggers add. */
function shortened(line: string): string {
  const text = stripVTControlCharacters(line)
    .trim()
    .replace(/^(\[[^\]]*\d[^\]]*\] +)+/, "");
  return text.length <= 200 ? text : `${text.slice(0, 200).replace(/\s+\S*$/, "")} ...`;
}
