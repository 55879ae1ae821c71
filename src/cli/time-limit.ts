/** Cancels long-running commands on Ctrl-C or after a time limit. */

import { type ErrorCode, HoldfastError } from "../core/model/error-code.ts";
import { formatDuration } from "../core/model/primitives/describe.ts";
import { exit, reportError } from "./exit.ts";
import { orReportError } from "./failure.ts";

const ends = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Aborts the signal that `action` receives, so that it can clean up. */
export async function withTimeLimit(
  withinMs: number,
  what: string,
  lateCode: ErrorCode,
  act: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const control = new AbortController();
  const interrupted = new Error("interrupted");
  const interrupt = () => control.abort(interrupted);
  const late = new HoldfastError(
    lateCode,
    `${what} did not finish within ${formatDuration(withinMs)} and was stopped; allow more time with --within`,
  );
  const timer = setTimeout(() => control.abort(late), Math.min(withinMs, 2 ** 31 - 1));
  for (const signal of ends) process.on(signal, interrupt);
  try {
    await orReportError(() => act(control.signal));
  } catch (error) {
    if (control.signal.reason !== interrupted) throw error;
    reportError(`${what} was interrupted`, exit.interrupted);
  } finally {
    clearTimeout(timer);
    for (const signal of ends) process.off(signal, interrupt);
  }
}
