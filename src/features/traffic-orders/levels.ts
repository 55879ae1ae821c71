/** Orders for the degradation level of a service (ORDER-1, ORDER-2). */

import type { ServiceName } from "../../core/model/id.ts";
import { withOrder } from "../../core/model/order.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { LevelBody } from "../../core/model/status.ts";
import type { LevelOrder, LevelRecord } from "../../core/model/traffic/degradation.ts";
import type { StorePorts } from "../../runtime/writes.ts";
import { placeOrder } from "./orders.ts";
import { levelRecord } from "./record.ts";

export function orderLevel(ports: StorePorts, service: ServiceName, body: LevelBody, signal: AbortSignal) {
  return placeOrder<LevelRecord>(ports, recordKeys.level(service), levelRecord, signal, (before, at) => {
    const { level, by, why } = body;
    const number = (before?.order.number ?? 0) + 1;
    // Level 0 has no end.
    const ended = level === 0 ? { at, because: `${by} ordered level 0` } : null;
    const order: LevelOrder = { number, level, by, why, at, forMs: level === 0 ? 0 : body.forMs, ended };
    if (before === null) return { schema: 1, service, order, before: [] };
    return withOrder(before, order, `${by} ordered level ${level}`);
  });
}
