/**
 * Counts the errors of a service that only one client gets: its address also got the previous error, and another address has
 * been served since. An address that got most of the recent successes does not qualify. It is usually a proxy or a front end, whose
 * outage must not be taken for one client's because a monitor still gets its page.
 */
import { recentMs } from "../../core/model/review/outcomes.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Counter } from "./metrics.ts";

/** By how many successes an address must lead all others together, and how many of them are remembered. */
const lead = { min: 20, max: 1000 };

export class ClientErrors {
  readonly #counter: Counter;
  #lastFailedClient: string | null = null;
  #otherServedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The candidate and the counter of a Boyer-Moore majority vote over the successes. */
  #mainClient = "";
  #lead = 0;

  constructor(counter: Counter) {
    this.#counter = counter;
  }

  record(client: string, isError: boolean, now: InstantMs): void {
    if (!isError) this.#vote(client);
    if (client === this.#lastFailedClient) {
      const isMainClient = client === this.#mainClient && lead.min <= this.#lead;
      if (isError && !isMainClient && now - this.#otherServedAt < recentMs) this.#counter.add();
    } else if (isError) {
      this.#lastFailedClient = client;
      this.#otherServedAt = Number.NEGATIVE_INFINITY;
    } else this.#otherServedAt = now;
  }

  #vote(client: string): void {
    if (this.#lead === 0) this.#mainClient = client;
    this.#lead = client === this.#mainClient ? Math.min(lead.max, this.#lead + 1) : this.#lead - 1;
  }
}
