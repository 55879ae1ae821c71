/** Temporary operator orders, such as a degradation level or a drain, with their author, reason and duration. */
import type { SpanMs, WallMs } from "./time.ts";

export interface TimedOrder {
  /** Rises by one with each order in the same record. */
  readonly number: number;
  readonly by: string;
  readonly why: string;
  /** When the order was given. This time is used only for display. */
  readonly at: WallMs;
  /**
   * The order's duration, or 0 if it lasts until the next order. Each agent counts on its monotonic clock from when it saw
   * the order, and the first to reach the end records it.
   */
  readonly forMs: SpanMs;
  /** Null while the order is active. */
  readonly ended: { readonly at: WallMs; readonly because: string } | null;
}

/** The stored orders for one subject. Changed only by compare-and-swap. */
export interface OrderRecord<T extends TimedOrder> {
  readonly schema: 1;
  /** The latest order, which may have ended. */
  readonly order: T;
  /** Orders before that, the newest first; at most `orderHistoryMax`. */
  readonly before: readonly T[];
}

export const orderHistoryMax = 50;

/** Adds `order` to the record. If the previous order is still active, it ends with the reason `because`. */
export function withOrder<T extends TimedOrder, R extends OrderRecord<T>>(
  record: R,
  order: T,
  because: string,
): R {
  const last = { ...record.order, ended: record.order.ended ?? { at: order.at, because } };
  return { ...record, order, before: [last, ...record.before].slice(0, orderHistoryMax) };
}
