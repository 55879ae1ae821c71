/** One SQL client per driver, which stays connected through all rounds as an application's pool does. */
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/model/error-code.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { poll } from "../../host/poll.ts";
import type { Attempt } from "../drivers/judge.ts";
import { runClient } from "../drivers/workload.ts";

const pauseMs = 300;
const commitWithinMs = 60_000;
/** A lost connection, a shutdown or `statement_completion_unknown`: the transaction may have committed. */
const unknownOutcome = /^(08|57P0[12]|40003)/;

export class DriverSessions {
  readonly attempts: Attempt[] = [];
  readonly #drivers: readonly string[];
  readonly #finished = new Set<number>();
  #failure: string | null = null;
  #isRunning = true;

  /** `urls`: the edges, among which the clients are divided. */
  constructor(drivers: readonly string[], urls: readonly string[]) {
    this.#drivers = drivers;
    for (const [client, driver] of drivers.entries())
      this.#run(client, driver, urls[client % urls.length] ?? "").catch((error: unknown) => {
        this.#failure ??= `the client for ${driver} failed: ${messageOf(error)}`;
      });
  }

  /** Rejects unless every client commits another transaction. */
  untilCommitted(signal: AbortSignal): Promise<void> {
    const from = this.attempts.length;
    const hasCommitted = (client: number) =>
      this.attempts.slice(from).some((one) => one.client === client && one.outcome === "ok");
    return this.#untilAll(hasCommitted, signal);
  }

  /** Resolves when every client has finished its last transaction. */
  stop(signal: AbortSignal): Promise<void> {
    this.#isRunning = false;
    return this.#untilAll((client) => this.#finished.has(client), signal);
  }

  [Symbol.dispose](): void {
    this.#isRunning = false;
  }

  async #run(client: number, driver: string, url: string): Promise<void> {
    let sentAt = monotonicNow();
    await runClient({ url, driver, name: `${driver}-${client}`, packages: "" }, async (tag, code, id) => {
      const outcome = unknownOutcome.test(code) ? "closed" : code;
      this.attempts.push({ client, tag, outcome, id, sentAt, doneAt: monotonicNow() });
      await sleep(pauseMs);
      sentAt = monotonicNow();
      return this.#isRunning;
    });
    this.#finished.add(client);
  }

  async #untilAll(isDone: (client: number) => boolean, signal: AbortSignal): Promise<void> {
    const waiting = () => this.#drivers.filter((_, client) => !isDone(client));
    await poll(100, commitWithinMs, () => signal.aborted || this.#failure !== null || waiting().length === 0);
    signal.throwIfAborted();
    if (this.#failure !== null) throw new Error(this.#failure);
    if (waiting().length > 0)
      throw new Error(
        `${waiting().join(", ")} committed nothing for ${commitWithinMs / 1000} s without a fault`,
      );
  }
}
