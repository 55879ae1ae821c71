/** Waits for the components that a setup command has started, and prints its progress. */
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { HostDirectories } from "./host.ts";
import { describeLastLogError } from "./last-log-error.ts";

const pollEveryMs = 200;
/** Shorter waits are not reported. */
const reportAfterMs = 1000;

export interface WaitOptions {
  /** The total timeout for all components. */
  readonly withinMs: number;
  readonly host: HostDirectories;
  readonly report: (text: string) => void;
}

export type AwaitComponent = <T>(part: string, poll: () => Promise<T | null>) => Promise<T>;

/**
 * Starts the shared timeout. Each wait rejects with HOLDFAST_AGENT_UNREACHABLE if its component is not up in
 * time.
 */
export function awaitComponents({ withinMs, host, report }: WaitOptions): AwaitComponent {
  const until = performance.now() + withinMs;
  return async (part, poll) => {
    const beganAt = performance.now();
    let isReported = false;
    for (;;) {
      const found = await poll();
      if (found !== null) return found;
      const now = performance.now();
      if (until <= now)
        throw new HoldfastError(
          "HOLDFAST_AGENT_UNREACHABLE",
          `${part} has not answered within ${withinMs / 1000} s: ${describeLastLogError(host)}. Then run this command again`,
        );
      if (!isReported && beganAt + reportAfterMs <= now) {
        report(`${part} does not answer yet; waiting at most ${Math.ceil((until - now) / 1000)} s more`);
        isReported = true;
      }
      await sleep(pollEveryMs);
    }
  };
}
