/** Explains recent errors in a server's log that Holdfast has caused, because PostgreSQL's own message cannot give the fix. */
import { existsSync } from "node:fs";
import { open } from "node:fs/promises";
import type { InstantMs, SpanMs } from "../../../../core/model/time.ts";
import { hasSandbox } from "../process/landlock.ts";
import { activeSandboxFile } from "../process/sandbox.ts";
import { sandboxGuide } from "./sandbox-conflicts.ts";

const warnForMs: SpanMs = 300_000;
const readMaxBytes = 256 * 1024;

interface Rule {
  /** Its first group is the error. */
  readonly pattern: RegExp;
  readonly advice: string;
  readonly applies?: () => boolean;
}

const rules: readonly Rule[] = [
  {
    pattern: /(?:ERROR|FATAL): +(could not [a-z ]+ "[^"\p{Cc}]{1,200}")[a-z ]*: Permission denied$/gmu,
    advice: `if the file permissions are right, its sandbox has denied that. For a directory or mount that is newer than PostgreSQL's start, run "holdfast restart"; otherwise see ${sandboxGuide}`,
    applies: () => existsSync(activeSandboxFile()) && hasSandbox(),
  },
  {
    pattern:
      /ERROR: +(could not (?:connect to server "[^"\p{Cc}]{1,63}"|establish connection))\n.*DETAIL: +connection to server (?:on socket|at "(?:localhost|127\.0\.0\.1|::1)")/gu,
    advice:
      "postgres_fdw and dblink do not find this data store on localhost or at the default socket. Give them the SQL address of its edges; see docs/guide/dba-tasks.md#extensions",
  },
];

export class LogAdvice {
  #logOffset: number | null = null;
  readonly #latest = new Map<Rule, { readonly error: string; readonly at: InstantMs }>();

  /** Reads what was logged since the previous call. Returns the warnings, joined by semicolons. */
  async check(logFile: string, now: InstantMs): Promise<string> {
    const text = await this.#readNew(logFile).catch(() => "");
    for (const rule of rules) {
      const error = [...text.matchAll(rule.pattern)].at(-1)?.[1];
      if (error && (rule.applies?.() ?? true)) this.#latest.set(rule, { error, at: now });
    }
    return [...this.#latest]
      .filter(([, { at }]) => now <= at + warnForMs)
      .map(([{ advice }, { error }]) => `PostgreSQL ${error}: ${advice}`)
      .join("; ");
  }

  /** Asynchronous, because a read from a slow disk would otherwise keep the agent from renewing its lease. */
  async #readNew(logFile: string): Promise<string> {
    await using log = await open(logFile, "r");
    const { size } = await log.stat();
    const previous = this.#logOffset ?? size;
    this.#logOffset = size;
    // A shorter log was rotated.
    const position = Math.max(previous <= size ? previous : 0, size - readMaxBytes);
    const { buffer, bytesRead } = await log.read(Buffer.alloc(size - position), { position });
    return buffer.toString("utf8", 0, bytesRead);
  }
}
