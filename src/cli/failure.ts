/**
 * Turns an error into a message for the user: code, what failed, and what to do next. A bug keeps its stack
 * trace.
 */
import { type ErrorCode, errorCodes } from "../core/model/error-code.ts";
import { CommandFailure, type ExitCode, exit, reportError } from "./exit.ts";

export interface Failure {
  /** Without a line feed at its end. */
  readonly text: string;
  readonly code: ExitCode;
}

const exitCodes: Partial<Record<ErrorCode, ExitCode>> = {
  HOLDFAST_AGENT_UNREACHABLE: exit.unreachable,
  HOLDFAST_BACKUP_NO_SOURCE: exit.unreachable,
  HOLDFAST_BACKUP_NOT_FOUND: exit.invalid,
  HOLDFAST_STORE_UNREACHABLE: exit.unreachable,
  HOLDFAST_STORE_TIMEOUT: exit.unreachable,
  HOLDFAST_STORE_MOVED: exit.refused,
  HOLDFAST_STORE_MOVE_UNKNOWN: exit.unknown,
  HOLDFAST_DRAIN_REFUSED: exit.refused,
  HOLDFAST_DRILL_REFUSED: exit.refused,
  HOLDFAST_UPGRADE_REFUSED: exit.refused,
  HOLDFAST_MESSAGE_NOT_TAKEN: exit.refused,
  HOLDFAST_REQUEST_CONFLICT: exit.refused,
  HOLDFAST_REQUEST_FORBIDDEN: exit.refused,
  HOLDFAST_REQUEST_NEEDS_SECOND: exit.refused,
  HOLDFAST_REQUEST_UNAUTHENTICATED: exit.refused,
  HOLDFAST_RESTORE_IMPOSSIBLE: exit.refused,
  HOLDFAST_REQUEST_INVALID: exit.invalid,
  HOLDFAST_REQUEST_OUTCOME_UNKNOWN: exit.unknown,
};

/** Every agent would give these refusals, so the message omits the agent's URL. */
const refusalCodes =
  /^HOLDFAST_(DRAIN_REFUSED|DRILL_REFUSED|MESSAGE_NOT_TAKEN|REQUEST_(CONFLICT|FORBIDDEN|INVALID|NEEDS_SECOND|UNKNOWN))$/;

/** System errors of files and directories, by Node's code: what is wrong, and what to do. */
const systemErrors: Readonly<Record<string, readonly [is: string, help: string]>> = {
  EACCES: ["permission denied", "check its owner and mode, and those of the directories above it"],
  EPERM: ["not permitted", "check its owner and mode, and those of the directories above it"],
  EROFS: ["its file system is read-only", "check whether the disk was remounted read-only after an error"],
  ENOSPC: ["no space left on its disk", "free space on it, or choose another directory"],
  EDQUOT: ["no space left within the quota", "free space in it, or choose another directory"],
  ENOENT: ["no such file or directory", "check the path"],
  ENOTDIR: ["part of the path is not a directory", "check the path"],
  EISDIR: ["it is a directory, not a file", "check the path"],
  EEXIST: ["it already exists", "check the path"],
};

/** null for an unexpected error, which is a bug. */
export function describeFailure(error: unknown): Failure | null {
  if (error instanceof CommandFailure) return { text: error.message, code: error.exitCode };
  if (!(error instanceof Error) || !("code" in error)) return null;
  const code = String(error.code);
  if (Object.hasOwn(errorCodes, code)) {
    const known = code as ErrorCode;
    const { advice } = errorCodes[known];
    // Remove duplicate advice: each agent's refusal already ends with it.
    const whole = error.message.replaceAll(`. ${advice}`, "");
    const message = refusalCodes.test(code) ? whole.replace(/^(GET|POST|PUT) https?:\S+: /, "") : whole;
    return { text: `${code}: ${message}\n  = help: ${advice}`, code: exitCodes[known] ?? exit.failed };
  }
  const words = systemErrors[code];
  if (!words) return null;
  const { path, syscall } = error as NodeJS.ErrnoException;
  return {
    text: `cannot ${syscall ?? "use"} ${path ?? "a file"}: ${words[0]}\n  = help: ${words[1]}`,
    code: exit.failed,
  };
}

/** If the action fails, prints the error with advice, sets the matching exit code, and returns null. */
export async function orReportError<T>(action: () => T | Promise<T>): Promise<T | null> {
  try {
    return await action();
  } catch (error) {
    const failure = describeFailure(error);
    if (!failure) throw error;
    reportError(failure.text, failure.code);
    return null;
  }
}
