/**
 * Timed operator orders: degradation levels, and drained regions. The agent that receives an order writes it
 * to the control store. The first agent that sees its time expire ends it.
 *
 * - ORDER-1. Each subject has one record, which agents change only by compare-and-swap. So a late end never
 *   ends the next order.
 * - ORDER-2. The time of an order does not depend on wall clocks. Each agent counts from when it first saw
 *   the order, by its own monotonic clock. An agent that restarts begins to count again, but the others end
 *   the order in time.
 */

import type { z } from "zod";
import type { AgentState } from "../../core/machine/state.ts";
import type { OrderRecord, TimedOrder } from "../../core/model/order.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { Ports } from "../../runtime/runtime.ts";
import { type StorePorts, type Update, updateRecord, writeUntilKnown } from "../../runtime/writes.ts";

/** `next` builds the new record from the current one, which is null if it is missing or unreadable. */
export function placeOrder<R extends OrderRecord<TimedOrder>>(
  ports: StorePorts,
  key: string,
  schema: z.ZodType,
  signal: AbortSignal,
  next: (before: R | null, at: number) => R,
): Promise<Update<R>> {
  // An unreadable record is replaced, so that it does not block the order of an operator.
  return updateRecord(
    ports,
    key,
    (found) => next(found && readAs<R>(schema, found.value), ports.clock.wall()),
    signal,
  );
}

/** By key of the control store. */
export type StoredOrders = Readonly<
  Record<string, { readonly record: OrderRecord<TimedOrder>; readonly revision: number }>
>;

export function ordersOf({ levels, drains = {} }: Pick<AgentState, "levels" | "drains">): StoredOrders {
  return Object.fromEntries([
    ...Object.entries(levels).map(([service, seen]) => [recordKeys.level(service), seen]),
    ...Object.entries(drains).map(([name, seen]) => [recordKeys.drain(name), seen]),
  ]);
}

/** Key -> the current order, and when this process first saw it. */
export type OrderTimes = Map<string, { readonly order: string; readonly at: InstantMs }>;

export async function expireOrders(ports: Ports, seen: OrderTimes, orders: StoredOrders): Promise<void> {
  const { clock, log } = ports;
  const now = clock.now();
  for (const [key, { record, revision }] of Object.entries(orders)) {
    const { order } = record;
    // A control store that was restored gives the same numbers again.
    const name = `${order.number} of ${order.at}`;
    if (seen.get(key)?.order !== name) seen.set(key, { order: name, at: now });
    const since = seen.get(key)?.at ?? now;
    if (order.ended !== null || order.forMs === 0 || now < since + order.forMs) continue;
    const ended = { at: clock.wall(), because: "the order expired" };
    // ORDER-1. A conflict means that the order has already ended, or that there is another one.
    const value = JSON.stringify({ ...record, order: { ...order, ended } });
    if ((await writeUntilKnown(ports, key, revision, value)).kind === "succeeded")
      log("info", `order ${order.number} for ${key} has expired`, {
        by: order.by,
        why: order.why,
      });
  }
}
