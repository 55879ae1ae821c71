/** Decides which measurement of an incident's impact all agents report. */
import { errorsIn, type Impact, recentMs } from "../model/review/outcomes.ts";
import type { ImpactsRecord } from "../model/review/review.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { IncidentRecord } from "./incident.ts";
import type { Period } from "./outcomes/ledger.ts";

/** About 25 kB. An alert that is older has its figures in its evidence. */
const impactsMax = 100;
/** Without new errors only the number of requests grows, which is worth one write a minute. */
const refreshMs: SpanMs = 60_000;

export const noImpacts: ImpactsRecord = { schema: 1, impacts: [] };

const errorsOf = ({ http, sql }: Impact) => errorsIn(http) + errorsIn(sql);
const servedOf = ({ http, sql }: Impact) => http.served + sql.served;

/** Every agent measures all regions, so their figures are not added. The one with the most errors has missed the fewest. */
export function mostComplete(impacts: readonly (Impact | undefined)[]): Impact | undefined {
  return impacts.filter((impact) => impact !== undefined).toSorted((a, b) => errorsOf(b) - errorsOf(a))[0];
}

export function impactIn({ impacts }: ImpactsRecord, id: string): Impact | undefined {
  return impacts.find((one) => one.id === id)?.impact;
}

/**
 * Returns the same record if it has nothing to gain. For example, it has 19 errors in 938 requests: the 497 requests of an
 * agent that was down for a while do not replace that, but 20 errors do, and so do 1,200 requests a minute later.
 */
export function withImpact(record: ImpactsRecord, id: string, impact: Impact, at: WallMs): ImpactsRecord {
  const known = record.impacts.find((one) => one.id === id);
  if (known) {
    const moreErrors = errorsOf(impact) - errorsOf(known.impact);
    const isLater = refreshMs <= Math.abs(at - known.at) && servedOf(known.impact) < servedOf(impact);
    if (moreErrors < 0 || (moreErrors === 0 && !isLater)) return record;
  }
  const others = record.impacts.filter((one) => one !== known);
  return { ...record, impacts: [...others, { id, at, impact }].slice(-impactsMax) };
}

/** The period whose requests count for a change of primary without an alert. */
export function changePeriodOf({ impactAt, chronicle }: IncidentRecord): Period {
  return { from: impactAt, to: impactAt + (chronicle.t8Mitigated ?? chronicle.t5Writable ?? 0) + recentMs };
}
