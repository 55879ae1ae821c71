/** Prints the result of an order, and sets the exit code. */
import type { OrderResult } from "../../core/review/order-result.ts";
import { exit, reportError } from "../exit.ts";

/** With `--json`, the record has been printed instead of the text of a success. */
export function printResult({ kind, text }: OrderResult, isJson = false): void {
  if (kind !== "ok") reportError(text, exit[kind]);
  else if (!isJson) process.stdout.write(`${text}\n`);
}
