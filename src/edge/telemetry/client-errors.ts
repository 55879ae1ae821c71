/**
 * Counts the errors of a service that only one client gets: its address also got the previous error, and another address has
 * been served since. Behind a proxy that hides the addresses, no error qualifies, so an outage is never taken for one client's.
 */
import { recentMs } from "../../core/model/review/outcomes.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Counter } from "./metrics.ts";

export class ClientErrors {
  readonly #counter: Counter;
  #lastFailedClient: string | null = null;
  #otherServedAt: InstantMs = Number.NEGATIVE_INFINITY;

  constructor(counter: Counter) {
    this.#counter = counter;
  }

  record(client: string, isError: boolean, now: InstantMs): void {
    if (client === this.#lastFailedClient) {
      if (isError && now - this.#otherServedAt < recentMs) this.#counter.add();
    } else if (isError) {
      this.#lastFailedClient = client;
      this.#otherServedAt = Number.NEGATIVE_INFINITY;
    } else this.#otherServedAt = now;
  }
}
