/** Cancels long-running commands on Ctrl-C or after a time limit. */

import { type ErrorCode, HoldfastError } from "../core/model/error-code.ts";
import { formatDuration } from "../core/model/primitives/describe.ts";
import { exit, reportError } from "./exit.ts";
import { orReportError } from "./failure.ts";

const stopSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Aborts the signal that `action` receives, so that it can clean up. */
export async function withTimeLimit(
  withinMs: number,
  description: string,
  timeoutCode: ErrorCode,
  action: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const control = new AbortController();
  const interrupted = new Error("interrupted");
  const interrupt = () => control.abort(interrupted);
  const timeoutError = new HoldfastError(
    timeoutCode,
    `${description} did not finish within ${formatDuration(withinMs)} and was stopped; allow more time with --within`,
  );
  const timer = setTimeout(() => control.abort(timeoutError), Math.min(withinMs, 2 ** 31 - 1));
  for (const signal of stopSignals) process.on(signal, interrupt);
  try {
    await orReportError(() => action(control.signal));
  } catch (error) {
    if (control.signal.reason !== interrupted) throw error;
    reportError(`${description} was interrupted`, exit.interrupted);
  } finally {
    clearTimeout(timer);
    for (const signal of stopSignals) process.off(signal, interrupt);
  }
}
