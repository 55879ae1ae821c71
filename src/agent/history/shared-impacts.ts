/** Keeps the most complete measurement of each recent incident in the control store. */
import { z } from "zod";
import type { AlertRecord } from "../../core/model/notification.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Impact } from "../../core/model/review/outcomes.ts";
import type { ImpactsRecord } from "../../core/model/review/review.ts";
import { impactPeriodOf } from "../../core/review/alert.ts";
import { changePeriodOf, noImpacts, withImpact } from "../../core/review/impacts.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import type { Period } from "../../core/review/outcomes/ledger.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { type StorePorts, storeTimeoutMs, updateRecord } from "../../runtime/writes.ts";
import { recordIn } from "../store/decode.ts";

const counts = z.looseObject({ served: z.number(), failed: z.number(), abandoned: z.number() });
const impactsRecord = z.looseObject({
  schema: z.literal(1),
  impacts: z.array(
    z.looseObject({ id: z.string(), at: z.number(), impact: z.looseObject({ http: counts, sql: counts }) }),
  ),
});

const decode = (found: StoredRecord | null) =>
  readAs<ImpactsRecord>(impactsRecord, found?.value ?? "") ?? noImpacts;

export async function readImpacts({ store, clock }: StorePorts): Promise<ImpactsRecord> {
  return decode(await store.get(recordKeys.impacts, clock.timeout(storeTimeoutMs)));
}

/** Requests are counted in whole minutes, and a measurement without new errors is stored once a minute. */
const settledAfterMs = 150_000;

/**
 * Returns one round, which offers this agent's measurements of the open alert and of recent changes of primary. A failed
 * write needs no handling, because the next round offers them again.
 */
export function createImpactSharing(
  runtime: StorePorts & Pick<Runtime, "listeners">,
  measure: (period: Period) => Impact | null,
  lastAlert: () => AlertRecord | null,
): () => Promise<void> {
  const changes = new Map<string, Period>();
  runtime.listeners.add((stored) => {
    const change = stored.key.startsWith(recordKeys.incident("")) ? recordIn<IncidentRecord>(stored) : null;
    if (change && change.kind !== "bootstrap") changes.set(change.id, changePeriodOf(change));
  });
  return async () => {
    const now = runtime.clock.wall();
    for (const [id, { to }] of changes) if (to + settledAfterMs < now) changes.delete(id);
    const alert = lastAlert();
    const periods = new Map(changes);
    if (alert?.closedAt === null) periods.set(alert.id, impactPeriodOf(alert, now));
    const own = [...periods].flatMap(([id, period]) => {
      const impact = measure(period);
      return impact === null ? [] : [{ id, impact }];
    });
    if (own.length === 0) return;
    await updateRecord(runtime, recordKeys.impacts, (found) => {
      const known = decode(found);
      const next = own.reduce((record, { id, impact }) => withImpact(record, id, impact, now), known);
      return next === known ? "" : next;
    });
  };
}
