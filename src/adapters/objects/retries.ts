/** The deadlines and retries of requests to a remote object store. */
import { setTimeout as pause } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { whyNotReached } from "../../host/network/certificate-authorities.ts";
import { RequestLimit } from "./request-limit.ts";

/** How a long job, such as a base backup or a restore, outlasts an outage of the store. */
export interface OutagePolicy {
  /** Sum of the pauses between the attempts of one request. */
  readonly retryForMs: SpanMs;
  /** Called before each pause after the first three attempts. */
  readonly onWait?: (reason: string) => void;
  /** Replaces the real timer in tests. */
  readonly pause?: (ms: SpanMs, signal: AbortSignal) => Promise<unknown>;
}

/** The response timeout, in addition to the transfer time at `slowBytesPerSecond`. */
export const responseWithinMs = 15_000;
const slowBytesPerSecond = 500_000;
/** No object is larger. */
const contentMaxBytes = 32 * 2 ** 20;
/** Every request gets these attempts, with or without an `OutagePolicy`. */
const usualAttempts = 3;
/** Their pauses add up to over a second, which Google needs between two writes to one name. */
const throttledAttempts = 4;
/** Each takes a connection, and so a port of a NAT gateway. */
export const inFlightMax = 16;
const firstPauseMs = 200;
const pauseMaxMs = 15_000;

/** The deadline of one attempt, which sends `content` or else may receive any object. */
export function attemptTimeout(content: Buffer | undefined): AbortSignal {
  const seconds = Math.ceil((content?.length ?? contentMaxBytes) / slowBytesPerSecond);
  return AbortSignal.timeout(responseWithinMs + 1000 * seconds);
}

export class Retries {
  readonly #title: string;
  readonly #outage: OutagePolicy | undefined;
  readonly #limit = new RequestLimit(inFlightMax);
  /** Only an outage in the middle of a job is waited for. A wrong address, or a store that is down already, fails at once. */
  #wasReached = false;

  constructor(title: string, outage: OutagePolicy | undefined) {
    this.#title = title;
    this.#outage = outage;
  }

  /**
   * Resolves with a response that another attempt would not change: one for which `transientFailure` returns null. Rejects with
   * HOLDFAST_ARCHIVE_PLACE if none arrives.
   */
  async run<Response>(
    request: () => Promise<Response>,
    transientFailure: (response: Response) => HoldfastError | null,
    signal: AbortSignal,
    isThrottled: (response: Response) => boolean = () => false,
  ): Promise<Response> {
    const retryForMs = this.#wasReached ? (this.#outage?.retryForMs ?? 0) : 0;
    for (let attempt = 1, pausedMs = 0; ; attempt++) {
      const outcome = await this.#limit.run(request, signal).catch((error: Error) => error);
      signal.throwIfAborted();
      const failure = outcome instanceof Error ? this.#connectionError(outcome) : transientFailure(outcome);
      if (failure === null) {
        this.#wasReached = true;
        return outcome as Response;
      }
      const attemptsMin =
        !(outcome instanceof Error) && isThrottled(outcome) ? throttledAttempts : usualAttempts;
      if (attemptsMin <= attempt && retryForMs <= pausedMs) {
        this.#wasReached = false;
        throw failure;
      }
      if (attemptsMin <= attempt) this.#outage?.onWait?.(failure.message);
      // With jitter, so that the parallel requests of a job do not return together.
      const ms = Math.min(pauseMaxMs, firstPauseMs * 2 ** (attempt - 1)) * (1 - Math.random() / 4);
      await (this.#outage?.pause?.(ms, signal) ?? pause(ms, undefined, { signal }));
      pausedMs += ms;
    }
  }

  #connectionError(error: Error): HoldfastError {
    const because = whyNotReached(error.cause instanceof Error ? error.cause : error);
    return new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `${this.#title}: ${because}`, error);
  }
}
