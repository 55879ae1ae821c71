/** What `demo`, `dev`, `lab` and `practice` share while their regions run. */
import { once } from "node:events";
import { prepareEnvironment } from "../../lab/own-environment.ts";

export const interrupted = "interrupted";
const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Prepares the environment of a lab's processes. A signal aborts `stop`, until `release` is called. */
export function beginSession() {
  prepareEnvironment();
  const stop = new AbortController();
  const interrupt = () => stop.abort(new Error(interrupted));
  for (const signal of signals) process.on(signal, interrupt);
  const startedAt = Date.now();
  const elapsed = () => `${((Date.now() - startedAt) / 1000).toFixed(1).padStart(6)} s`;
  const release = () => {
    for (const signal of signals) process.off(signal, interrupt);
  };
  return { stop, elapsed, release };
}

export async function untilAborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}

/** Ends the process: undici and pg would keep it alive with sockets to stopped processes. */
export function scheduleExit(): void {
  setTimeout(() => process.exit(), 250).unref();
}
