/** The orders of all rounds, which the primary and every restored copy must have at the end. */
import type { LoadHistory } from "../load/record.ts";
import type { StoredOrders } from "../oracle/evidence.ts";

export class AcknowledgedOrders {
  /** Item, which is unique to a request -> the ID that its client received. */
  readonly #ids = new Map<string, string>();

  get size(): number {
    return this.#ids.size;
  }

  /** Omits the orders that the round itself lost, because its verdict compares those with the RPO. */
  add(histories: readonly Pick<LoadHistory, "run" | "requests">[], stored: StoredOrders): void {
    const storedIds = new Set(stored.orders.map(({ id }) => id));
    for (const { run, requests } of histories)
      for (const { number, receipt } of requests)
        if (receipt !== null && storedIds.has(receipt.id)) this.#ids.set(`${run}-${number}`, receipt.id);
  }

  compare({ orders }: StoredOrders): { readonly lost: number; readonly doubled: number } {
    const rows = orders.filter(({ item }) => this.#ids.has(item));
    const found = new Set(rows.filter(({ item, id }) => this.#ids.get(item) === id).map(({ item }) => item));
    return { lost: this.#ids.size - found.size, doubled: rows.length - found.size };
  }
}
