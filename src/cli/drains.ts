/**
 * Sends a drain order and waits for the data planes to apply it, for `drain`, `undrain` and `maintenance`.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { formatDuration } from "../core/model/primitives/describe.ts";
import type { DrainBody, DrainView } from "../core/model/status.ts";
import type { DrainOrder, DrainRecord } from "../core/model/traffic/drain.ts";
import {
  describeLagging,
  describeOtherHolds,
  describeRemaining,
  notRouted,
  type OrderedDrain,
  type Routed,
  routedIn,
} from "../core/review/order-result.ts";
import { routedWithinMs } from "../features/plans/decisions/maintenance.ts";
import { userName } from "../host/accounts.ts";
import { type Connection, nullWhilePending } from "./connect.ts";

export function order(
  connection: Connection,
  region: string,
  body: Partial<DrainBody> & Pick<DrainBody, "percent">,
): Promise<DrainRecord> {
  const whole = { service: null, forMs: 0, by: userName(), why: "", maintenance: false, ...body };
  return connection.ask((client) => client.drain(region, whole));
}

/** Waits, up to a timeout, until all data planes have applied the order. */
export async function untilRouted(connection: Connection, record: OrderedDrain): Promise<Routed> {
  let routed = notRouted;
  for (const until = Date.now() + routedWithinMs; Date.now() < until; await sleep(50)) {
    routed = routedIn(await nullWhilePending(connection.ask((client) => client.status())), record) ?? routed;
    if (describeLagging(routed) === "") break;
  }
  return routed;
}

/** `drained by on-call until 2026-12-22T09:00:00.000Z (2h): new kernel` */
export function describeDrain(drain: DrainView): string {
  const { service, percent, version, by, why, at, forMs, maintenance, staying } = drain;
  const what = maintenance
    ? "in maintenance"
    : version !== undefined
      ? `${percent} % of ${service} routed to version ${version}${drain.isPaused ? " (paused until all regions serve)" : ""}`
      : `drained${percent === 100 ? "" : ` by ${percent} %`}${service === null ? "" : ` of ${service}`}`;
  const until =
    forMs === 0
      ? `since ${new Date(at).toISOString()}`
      : `until ${new Date(at + forMs).toISOString()} (${formatDuration(forMs)})`;
  return `${what} by ${by} ${until}: ${why}${describeRemaining(staying)}`;
}

export function noteOtherHolds({ order }: { readonly order: Pick<DrainOrder, "holds" | "percent"> }): void {
  const note = describeOtherHolds(order);
  if (note !== "") process.stderr.write(`note: ${note}\n`);
}
