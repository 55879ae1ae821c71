/** Follows an accepted order as the CLI does, until its result is known. */

import type { RequestRecord } from "../core/model/record.ts";
import type { StatusView } from "../core/model/status.ts";
import type { LevelRecord } from "../core/model/traffic/degradation.ts";
import { type DrainOrder, type DrainRecord, holdsOf } from "../core/model/traffic/drain.ts";
import {
  contradictionOf,
  describeLagging,
  describeOtherHolds,
  drainResult,
  isLevelRouted,
  levelResult,
  levelRoutedWithinMs,
  notRouted,
  type OrderResult,
  requestResult,
  routedIn,
  shownWithinMs,
  undrainResult,
} from "../core/review/order-result.ts";
import { routedWithinMs } from "../features/plans/decisions/maintenance.ts";
import { apiGet } from "./api-client.ts";
import { pause } from "./components.ts";

const followEveryMs = 300;

export const done = (text: string): OrderResult => ({ kind: "ok", text });

/** Resolves with the request once it is over, or is no longer watched. */
export async function followRequest(
  first: RequestRecord,
  isWatched: (record: RequestRecord) => boolean = () => true,
): Promise<RequestRecord> {
  let record = first;
  while (requestResult(record) === null && isWatched(record)) {
    await pause(followEveryMs);
    // Responses may be lost during a failover, but the action continues.
    record = await apiGet<RequestRecord>(`/v1/requests/${record.id}`).catch(() => record);
  }
  return record;
}

export async function resultOfRequest(record: RequestRecord): Promise<OrderResult> {
  const view = await statusOnce((one) => contradictionOf(record, one) === null, shownWithinMs);
  return (
    contradictionOf(record, view) ??
    requestResult(record) ?? { kind: "unknown", text: "the request continues" }
  );
}

export async function resultOfDrain(
  record: DrainRecord,
  asked: Pick<DrainOrder, "percent" | "forMs">,
): Promise<OrderResult> {
  const isEnd = asked.percent === 0;
  if (isEnd && holdsOf(record.order).length > 0) return undrainResult(record, null);
  const routedBy = (view: StatusView | null) => routedIn(view, record) ?? notRouted;
  const routed = routedBy(await statusOnce((view) => describeLagging(routedBy(view)) === "", routedWithinMs));
  if (isEnd) return undrainResult(record, routed);
  const { kind, text } = drainResult(record, asked, routed);
  return { kind, text: `${text}\n${describeOtherHolds(record.order)}`.trim() };
}

export async function resultOfLevel(record: LevelRecord): Promise<OrderResult> {
  const isRouted = (view: StatusView | null) => isLevelRouted(view, record);
  return levelResult(record, isRouted(await statusOnce(isRouted, levelRoutedWithinMs)));
}

/** Resolves with the first status for which `holds`, or after `withinMs` with the last one. Null means none. */
async function statusOnce(
  holds: (view: StatusView | null) => boolean,
  withinMs: number,
): Promise<StatusView | null> {
  const deadline = performance.now() + withinMs;
  let view: StatusView | null = null;
  for (; !holds(view) && performance.now() < deadline; await pause(holds(view) ? 0 : followEveryMs))
    view = await apiGet<StatusView>("/v1/status").catch(() => view);
  return view;
}
