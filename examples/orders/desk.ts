/**
 * Orders go together: whoever waits for a session goes with all who wait, in one statement and one commit.
 *
 * A commit takes a round trip to another region. After a change of primary everybody comes back at once, and each session that is
 * opened for them costs PostgreSQL a process, just when it has least to spare.
 */
import { randomUUID } from "node:crypto";
import type { Database } from "./database.ts";
import { type AskedOrder, type NewOrder, type Placed, placedFrom, placeOrders } from "./orders.ts";

/** Of some 100 bytes each. */
const togetherMax = 100;

interface Waiting extends AskedOrder {
  readonly isWanted: () => boolean;
  readonly resolve: (placed: Placed) => void;
  readonly reject: (error: unknown) => void;
}

export class Desk {
  readonly #database: Database;
  readonly #region: string;
  readonly #statementsMax: number;
  /** In the order of their coming. */
  #waiting: Waiting[] = [];
  #underWay = 0;

  /** `statementsMax`: at once, as many as there are sessions. */
  constructor(database: Database, region: string, statementsMax: number) {
    this.#database = database;
    this.#region = region;
    this.#statementsMax = statementsMax;
  }

  /** `isWanted` is asked when its turn comes. Rejects as the database does. */
  place(order: NewOrder, key: string | null, isWanted: () => boolean): Promise<Placed> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ id: randomUUID(), order, key, isWanted, resolve, reject });
      void this.#serve();
    });
  }

  async #serve(): Promise<void> {
    if (this.#waiting.length === 0 || this.#underWay === this.#statementsMax) return;
    this.#underWay++;
    let together: readonly Waiting[] | null = null;
    const take = () => {
      together = this.#take();
      return together.length === 0 ? null : placeOrders(together, this.#region);
    };
    // Without a session for them, nobody who waits is served.
    const served = () => together ?? this.#waiting.splice(0);
    try {
      const answer = await this.#database.ask(take);
      for (const one of served()) one.resolve(placedFrom(one, answer));
    } catch (error) {
      for (const one of served()) one.reject(error);
    }
    this.#underWay--;
    void this.#serve();
  }

  /** Those who are still there, each key once: its repetition goes with the next, and finds it. */
  #take(): readonly Waiting[] {
    const keys = new Set<string>();
    const together: Waiting[] = [];
    const left: Waiting[] = [];
    for (const one of this.#waiting) {
      if (!one.isWanted())
        one.resolve({ kind: "unavailable", applied: "no", because: "the caller no longer waits for it" });
      else if (together.length === togetherMax || (one.key !== null && keys.has(one.key))) left.push(one);
      else {
        together.push(one);
        if (one.key !== null) keys.add(one.key);
      }
    }
    this.#waiting = left;
    return together;
  }
}
