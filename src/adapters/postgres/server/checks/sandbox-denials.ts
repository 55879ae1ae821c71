/** Explains a recent "Permission denied" in the log of a sandboxed server, because PostgreSQL's error cannot name the sandbox. */
import { existsSync } from "node:fs";
import type { InstantMs, SpanMs } from "../../../../core/model/time.ts";
import { hasSandbox } from "../process/landlock.ts";
import { readLog } from "../process/postmaster.ts";
import { activeSandboxFile } from "../process/sandbox.ts";
import { sandboxGuide } from "./sandbox-conflicts.ts";

const warnForMs: SpanMs = 300_000;
const readMaxBytes = 256 * 1024;
const denialPattern =
  /(?:ERROR|FATAL): +(could not [a-z ]+ "[^"\p{Cc}]{1,200}")[a-z ]*: Permission denied$/gmu;

export class SandboxDenials {
  #logOffset: number | null = null;
  #latest: { readonly error: string; readonly at: InstantMs } | null = null;

  /** Reads what was logged since the previous call. Returns a one-sentence warning, or an empty string. */
  check(logFile: string, now: InstantMs): string {
    if (!existsSync(activeSandboxFile())) return "";
    const text = readLog(logFile, (size) => {
      const previous = this.#logOffset ?? size;
      this.#logOffset = size;
      // A shorter log was rotated.
      return Math.max(previous <= size ? previous : 0, size - readMaxBytes);
    });
    const error = [...text.matchAll(denialPattern)].at(-1)?.[1];
    if (error && hasSandbox()) this.#latest = { error, at: now };
    if (!this.#latest || this.#latest.at + warnForMs < now) return "";
    return `PostgreSQL ${this.#latest.error}: if the file permissions are right, its sandbox has denied that. For a directory or mount that is newer than PostgreSQL's start, run "holdfast restart"; otherwise see ${sandboxGuide}`;
  }
}
