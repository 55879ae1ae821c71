/** Reads the rows of the orders service from the database, in one snapshot. */

import type { ClientConfig } from "pg";
import { openSession } from "../sql-session.ts";
import type { StoredOrders } from "./evidence.ts";

/** Returns the rows whose key or item begins with `<run>-`; without a run, all rows. */
export async function readOrders(address: string | ClientConfig, run = ""): Promise<StoredOrders> {
  await using client = await openSession(address, 5_000, 60_000);
  await client.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY");
  const prefix = run === "" ? "" : `${run}-`;
  const orders = await client.query(
    `SELECT id::text, key, item, epoch::float8 AS epoch, member FROM orders
       WHERE starts_with(item, $1) OR starts_with(key, $1)`,
    [prefix],
  );
  const keys = await client.query(
    `SELECT key, order_id::text AS "orderId" FROM order_keys WHERE starts_with(key, $1)`,
    [prefix],
  );
  await client.query("COMMIT");
  return { orders: orders.rows, keys: keys.rows };
}
