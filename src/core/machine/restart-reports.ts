/** What a rolling restart knows of the members: the latest reports, without those that say nothing any more. */

import { hostOfCopy } from "../model/hosts.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberReport } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { reportsOf } from "./reports.ts";
import type { DataStoreDraft, Transition } from "./turn.ts";

/** After this silence of its agent a member counts as gone. An agent that is upgraded, or started again by its service, is back by then. */
const goneAfterMs: SpanMs = 30_000;

/**
 * The latest reports about the members that are not gone. The primary is never left out: as long as it has the lease it runs, whatever its
 * agent says.
 */
export function reportsHeard(turn: Transition, draft: DataStoreDraft): ReadonlyMap<MemberName, MemberReport> {
  const isHeard = (name: MemberName) =>
    name === draft.lease?.record.holder || turn.at <= heardAt(turn, draft, name) + goneAfterMs;
  return new Map([...reportsOf(turn, draft)].filter(([name]) => isHeard(name)));
}

/** The same for the agent of the primary, which sees for itself who streams. The last report of a standby may be older than its restart. */
export function reportsNow(turn: Transition, draft: DataStoreDraft): ReadonlyMap<MemberName, MemberReport> {
  const replicas = draft.local.sight?.replicas ?? [];
  const isThere = (name: MemberName) =>
    replicas.some(({ member, streaming }) => member === name && streaming);
  return new Map(
    [...reportsHeard(turn, draft)].map(([name, report]) => [
      name,
      name === draft.member ? report : { ...report, streaming: report.streaming && isThere(name) },
    ]),
  );
}

/** When the agent beside a member was last heard. */
export function heardAt(
  turn: Transition,
  { dataStore, member }: DataStoreDraft,
  name: MemberName,
): InstantMs {
  if (name === member) return turn.at;
  return turn.state.agents[hostOfCopy(dataStore, name) ?? ""]?.seenAt ?? Number.NEGATIVE_INFINITY;
}
