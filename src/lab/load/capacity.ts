/**
 * Measures the load that this machine carries, so that the demo can stay well below it.
 *
 * All regions share the machine. While one fails over, requests pile up, and the region that returns needs processor time too. A
 * load that the machine only just carries would never let that backlog drain, and the verdict would be about the machine.
 */
import { monotonicNow } from "../../host/monotonic.ts";
import { Client, type ClientLocation, type ClientRequest } from "./client.ts";
import { loadDefaults } from "./generator.ts";

export interface Rates {
  readonly orders: number;
  readonly reads: number;
}

/** A backlog of 3 s then drains in 1 s, or in 3 s while other work takes half of the machine. */
const usedShare = 0.25;
/** Enough for a verdict. A drill begins after 20 acknowledged orders. */
const requestsPerSecondMin = 15;

/** Each sends its next request after the response, so the measurement itself builds no backlog. */
const clientsPerPlace = 2;
/** The first requests open connections and run unoptimized code. */
const [warmUpMs, measureMs] = [1000, 2000];

/** Lowers both rates by the same factor, if their sum is more than `usedShare` of the capacity. */
export function ratesWithin(wanted: Rates, capacityPerSecond: number): Rates {
  const allowed = Math.max(requestsPerSecondMin, usedShare * capacityPerSecond);
  const factor = Math.min(1, allowed / (wanted.orders + wanted.reads));
  return { orders: Math.round(factor * wanted.orders), reads: Math.round(factor * wanted.reads) };
}

/** Resolves with the successful requests per second, of which a third are orders. */
export async function measureCapacity(
  places: readonly ClientLocation[],
  signal: AbortSignal,
): Promise<number> {
  const from = monotonicNow() + warmUpMs;
  const until = from + measureMs;
  const clients = places.map((place) => new Client(place, loadDefaults));
  let [sent, succeeded] = [0, 0];
  const run = async (client: Client) => {
    while (monotonicNow() < until && !signal.aborted) {
      const { status, doneAt } = await client.ask(requestOf(sent++));
      if (200 <= status && status < 300 && from <= doneAt && doneAt < until) succeeded++;
    }
  };
  await Promise.all(clients.flatMap((client) => Array.from({ length: clientsPerPlace }, () => run(client))));
  for (const client of clients) client.close();
  signal.throwIfAborted();
  return (1000 * succeeded) / measureMs;
}

function requestOf(number: number): ClientRequest {
  const common = { repeatable: true, dueAt: monotonicNow() };
  if (number % 3 !== 0) return { ...common, method: "GET", path: "/orders?limit=1", headers: {}, body: "" };
  const item = `capacity-${number}`;
  const headers = { "content-type": "application/json", "idempotency-key": item };
  return { ...common, method: "POST", path: "/orders", headers, body: JSON.stringify({ item, quantity: 1 }) };
}
