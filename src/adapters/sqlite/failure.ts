/** Translates SQLite's errors into failures that people can act on. */
import { InvariantViolation } from "../../core/model/primitives/invariant.ts";
import type { StoreErrorCode } from "../../ports/store.ts";
import type { Failure } from "./protocol.ts";

const RESTORE = "stop all agents, keep the file for examination, and restore the last good copy";

/** Thrown only within the thread that holds the database. */
export class FileFailure extends Error {
  readonly failure: Failure;

  constructor(code: StoreErrorCode, retryable: boolean, problem: string, advice: string) {
    super(`${problem}; ${advice}`);
    this.failure = { code, retryable, problem, advice };
  }
}

/** "no such table": the file was emptied while it was open. Any other cause would be a bug in Holdfast. */
const ERROR = 1;
// Primary result codes, https://www.sqlite.org/rescode.html. Extended codes contain them in the low byte.
const BUSY = 5;
const LOCKED = 6;
const READONLY = 8;
const IOERR = 10;
const CORRUPT = 11;
const FULL = 13;
const CANTOPEN = 14;
const PROTOCOL = 15;
const NOTADB = 26;
/** The file was renamed or removed while it was open. */
const READONLY_DBMOVED = READONLY | (4 << 8);

function resultCode(error: unknown): number | null {
  if (!(error instanceof Error)) return null;
  const { errcode } = error as { readonly errcode?: unknown };
  return typeof errcode === "number" ? errcode : null;
}

/** Whether another process holds a lock. The same call may succeed a moment later. */
export function isBusy(error: unknown): boolean {
  const code = resultCode(error);
  if (code === null) return false;
  const primary = code & 0xff;
  return primary === BUSY || primary === LOCKED || primary === PROTOCOL;
}

/** Whether the connection must be reopened before the next attempt. */
export function endsConnection(failure: Failure): boolean {
  return failure.code !== "HOLDFAST_STORE_FULL" && failure.code !== "HOLDFAST_STORE_TIMEOUT";
}

export function moved(): FileFailure {
  return new FileFailure(
    "HOLDFAST_STORE_UNREACHABLE",
    true,
    "the file was moved, removed or replaced while it was open",
    "restore the file to its path: agents then continue, and never create a new one in its place",
  );
}

export function emptied(): FileFailure {
  return new FileFailure("HOLDFAST_STORE_CORRUPT", false, "the file was emptied", RESTORE);
}

export function toFailure(error: unknown): Failure {
  if (error instanceof FileFailure) return error.failure;
  if (error instanceof InvariantViolation) throw error;
  const code = resultCode(error);
  const text = error instanceof Error ? error.message : String(error);
  if (code === null) return failed(text, false, "this is a bug: report it with the agent's log");
  if (code === READONLY_DBMOVED) return moved().failure;
  switch (code & 0xff) {
    case ERROR:
      if (!text.startsWith("no such table")) break;
      return emptied().failure;
    case BUSY:
    case LOCKED:
    case PROTOCOL:
      return {
        code: "HOLDFAST_STORE_TIMEOUT",
        retryable: true,
        problem: "another process holds the file locked",
        advice: "find the process that has it open (fuser PATH); a frozen process may hold the lock",
      };
    case READONLY:
      return {
        code: "HOLDFAST_STORE_READ_ONLY",
        retryable: false,
        problem: `the file or its directory cannot be written (${text})`,
        advice:
          "give the agent's user write permission for both, and check that the file system is mounted read-write",
      };
    case CANTOPEN:
      return {
        code: "HOLDFAST_STORE_UNREACHABLE",
        retryable: false,
        problem: `the file cannot be opened or made (${text})`,
        advice: "check that its directory exists and that the agent's user may write there",
      };
    case FULL:
      return {
        code: "HOLDFAST_STORE_FULL",
        retryable: true,
        problem: "the disk is full",
        advice: "free space on its file system; writes then continue, and reads still work",
      };
    case CORRUPT:
    case NOTADB:
      return {
        code: "HOLDFAST_STORE_CORRUPT",
        retryable: false,
        problem: `the file is damaged or is not a database (${text})`,
        advice: RESTORE,
      };
    case IOERR:
      return failed(`the disk failed (${text})`, true, "check the kernel's log (dmesg) for disk errors");
  }
  return failed(`SQLite says ${code}: ${text}`, false, "report it with the agent's log");
}

function failed(problem: string, retryable: boolean, advice: string): Failure {
  return { code: "HOLDFAST_STORE_FAILED", retryable, problem, advice };
}
