/** Filters member reports for rolling restarts and switchovers, which must ignore unreachable members. */

import { hostOfCopy } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberReport } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { inspectionOf } from "./accessors.ts";
import type { DataStoreDraft, TransitionContext } from "./context.ts";
import { reportsOf } from "./reports.ts";

/** A member counts as unreachable after this long without a heartbeat. An agent's restart or upgrade takes less. */
const unreachableAfterMs: SpanMs = 30_000;

/** The latest reports of reachable members. The primary is always included, because its lease shows that it runs. */
export function reachableReports(
  context: TransitionContext,
  draft: DataStoreDraft,
): ReadonlyMap<MemberName, MemberReport> {
  const isReachable = (name: MemberName) =>
    name === draft.lease?.record.holder ||
    context.at <= lastHeartbeatAt(context, draft, name) + unreachableAfterMs;
  return new Map([...reportsOf(context, draft)].filter(([name]) => isReachable(name)));
}

/** Like `reachableReports`, with streaming confirmed by the local primary. A standby's last report may predate its restart. */
export function confirmedReports(
  context: TransitionContext,
  draft: DataStoreDraft,
): ReadonlyMap<MemberName, MemberReport> {
  const inspection = inspectionOf(draft.local);
  const replicas = inspection?.replicas ?? [];
  const isStreaming = (name: MemberName) =>
    replicas.some(({ member, streaming }) => member === name && streaming);
  return new Map(
    [...reachableReports(context, draft)].map(([name, report]) => [
      name,
      name === draft.member ? report : { ...report, streaming: report.streaming && isStreaming(name) },
    ]),
  );
}

/** When the last heartbeat of a member's agent arrived. */
export function lastHeartbeatAt(
  context: TransitionContext,
  { dataStore, member }: DataStoreDraft,
  name: MemberName,
): InstantMs {
  if (name === member) return context.at;
  return context.state.agents[hostOfCopy(dataStore, name) ?? ""]?.seenAt ?? Number.NEGATIVE_INFINITY;
}
