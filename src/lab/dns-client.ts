/** A client that knows only the service's DNS name, and continuously checks that some region responds. */
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../core/model/time.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { Client, type ClientLocation } from "./load/client.ts";

const everyMs = 50;
const times = { attemptTimeoutMs: 500, deadlineMs: 30_000, avoidMs: 0 };

export class DnsClient implements AsyncDisposable {
  readonly #client: Client;
  readonly #polling: Promise<void>;
  #isEnding = false;
  #longestMs: SpanMs = 0;
  answers = 0;

  constructor(place: ClientLocation) {
    this.#client = new Client(place, times);
    this.#polling = this.#poll();
  }

  /** The longest time without an answer so far. */
  get longestMs(): SpanMs {
    return this.#longestMs;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnding = true;
    this.#client.close();
    await this.#polling;
  }

  async #poll(): Promise<void> {
    const request = {
      method: "GET",
      path: "/.holdfast/livez",
      headers: {},
      body: "",
      repeatable: true,
    } as const;
    while (!this.#isEnding) {
      const dueAt = monotonicNow();
      const { failure, doneAt } = await this.#client.ask({ ...request, dueAt });
      if (failure === "") this.answers++;
      if (!this.#isEnding) this.#longestMs = Math.max(this.#longestMs, doneAt - dueAt);
      await sleep(everyMs);
    }
  }
}
