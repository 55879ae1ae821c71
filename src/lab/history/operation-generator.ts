/** Chooses the next operation of each client from a seed. Objects are replaced before they grow too large to judge. */

import { seededRandom } from "../../core/model/primitives/random.ts";
import type { Invocation, ObjectKind, OperationResult } from "./operation.ts";

/** Objects of each kind in use at the same time: few, so that clients compete for them. */
const atOnce: Readonly<Record<ObjectKind, number>> = { register: 3, list: 2, bank: 1 };

/**
 * Operations on one object before another replaces it. So the unknown outcomes of one failover affect only the objects of that
 * moment. A bank has the lowest limit, because every transfer could explain every balance.
 */
const operationsMax: Readonly<Record<ObjectKind, number>> = { register: 300, list: 200, bank: 100 };

export const accounts = 4;
export const openingBalance = 100;

export class OperationGenerator {
  readonly #run: string;
  readonly #random: () => number;
  readonly #current = new Map<string, { key: string; operations: number }>();
  readonly #keys: Record<ObjectKind, string[]> = { register: [], list: [], bank: [] };
  /** Register -> the last value that was read or written there. */
  readonly #latest = new Map<string, number>();
  #values = 0;

  constructor(run: string, seed: number) {
    this.#run = run;
    this.#random = seededRandom(seed, "history");
  }

  /** All objects so far. */
  get keys(): Readonly<Record<ObjectKind, readonly string[]>> {
    return this.#keys;
  }

  next(): Invocation {
    const dice = this.#random();
    if (dice < 0.4) return this.#register(this.#object("register"));
    if (dice < 0.75) return this.#list(this.#object("list"));
    return this.#bank(this.#object("bank"));
  }

  /** 0 <= x < 1, from the same seed. */
  fraction(): number {
    return this.#random();
  }

  /** Remembers values, so that compare-and-set operations can succeed. */
  learn(ask: Invocation, result: OperationResult): void {
    if (ask.kind === "read" && result.value != null) this.#latest.set(ask.key, result.value);
    if (ask.kind === "write") this.#latest.set(ask.key, ask.value);
    if (ask.kind === "swap" && result.done) this.#latest.set(ask.key, ask.to);
  }

  #register(key: string): Invocation {
    const dice = this.#random();
    if (dice < 0.45) return { kind: "read", key };
    const from = this.#latest.get(key);
    if (dice < 0.75 || from === undefined) return { kind: "write", key, value: ++this.#values };
    return { kind: "swap", key, from, to: ++this.#values };
  }

  #list(key: string): Invocation {
    return this.#random() < 0.35 ? { kind: "list", key } : { kind: "append", key, value: ++this.#values };
  }

  #bank(key: string): Invocation {
    if (this.#random() < 0.4) return { kind: "balances", key };
    const from = this.#below(accounts);
    const to = (from + 1 + this.#below(accounts - 1)) % accounts;
    // Large enough that some transfers are refused.
    return { kind: "transfer", key, from, to, amount: 1 + this.#below(60) };
  }

  #object(kind: ObjectKind): string {
    const slot = `${kind}-${this.#below(atOnce[kind])}`;
    const current = this.#current.get(slot);
    if (current !== undefined && current.operations < operationsMax[kind]) {
      current.operations++;
      return current.key;
    }
    const key = `${this.#run}-${kind}-${this.#keys[kind].length}`;
    this.#keys[kind].push(key);
    this.#current.set(slot, { key, operations: 1 });
    return key;
  }

  #below(end: number): number {
    return Math.floor(this.#random() * end);
  }
}
