/** Sends orders to the gates of an edge. Orders `open` of the same turn of the event loop, which follow renewals, share one request. */
import { setImmediate as endOfTurn } from "node:timers/promises";
import { urlOf } from "../../core/model/address.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { GateOrder } from "../../ports/router.ts";
import type { AdminClient, AdminResponse, EdgeClientOptions } from "./admin-client.ts";

/** An order uses loopback and no disk. An edge that takes longer is stopped, and its gate closes by its own clock (LEASE-7). */
export const orderTimeoutMs: SpanMs = 500;

interface Batch {
  readonly orders: GateOrder[];
  /** By index. An order without a response has to be sent alone. */
  readonly responses: Promise<readonly AdminResponse[]>;
}

/** The batches of this turn, by edge and token, because each member has a client of its own. */
const gathering = new Map<string, Batch>();

export class GateOrders {
  readonly #client: AdminClient;
  readonly #options: EdgeClientOptions;

  constructor(client: AdminClient, options: EdgeClientOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Rejects with `EdgeError`. The caller sends the next order for a member only after this one has settled. */
  async send(order: GateOrder): Promise<AdminResponse> {
    if (order.mode !== "open") return this.#post("/v1/gate", order);
    const key = `${urlOf(this.#options.admin)} ${this.#options.token}`;
    const batch = gathering.get(key) ?? this.#gather(key);
    const index = batch.orders.push(order) - 1;
    return (await batch.responses)[index] ?? this.#post("/v1/gate", order);
  }

  #gather(key: string): Batch {
    const orders: GateOrder[] = [];
    const responses = endOfTurn().then(async () => {
      gathering.delete(key);
      if (orders.length === 1) return [];
      const { status, body } = await this.#post("/v1/gates", orders);
      return status === 200 ? (body as readonly AdminResponse[]) : [];
    });
    const batch = { orders, responses };
    gathering.set(key, batch);
    return batch;
  }

  /** JSON encodes an infinite deadline as null, which the edge expects. */
  async #post(path: string, body: unknown): Promise<AdminResponse> {
    // The timer of `AbortSignal.timeout` cannot be cancelled, and would wake the agent once more for each renewal.
    const call = new AbortController();
    const timer = setTimeout(
      () => call.abort(new Error(`no response within ${orderTimeoutMs} ms`)),
      orderTimeoutMs,
    );
    try {
      return await this.#client.call("POST", path, body, call.signal);
    } finally {
      clearTimeout(timer);
    }
  }
}
