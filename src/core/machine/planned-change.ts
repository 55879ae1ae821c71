/** Whether the primary may hand over now, as people or a rolling restart wish, and how long such a wish waits until a standby can take over. */

import { decideSwitchover, type SwitchoverDecision } from "../decide/switchover.ts";
import { hostOf } from "../model/hosts.ts";
import type { RegionName } from "../model/id.ts";
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import type { SpanMs } from "../model/time.ts";
import { drainedRegions, regionsInMaintenance } from "./drains.ts";
import { writeRequest } from "./requests.ts";
import { reportsHeard, reportsNow } from "./restart-reports.ts";
import type { SeenRequest } from "./state.ts";
import { type DataStoreDraft, isAlive, patchTenure, type Transition, wakeBy } from "./turn.ts";

/** A standby receives this much WAL within a few milliseconds. */
const lagMaxBytes = 16 * 1024 * 1024;
/** A former primary streams again some seconds after the change, and an agent that was started again is back. A new copy may take hours. */
const readyWithinMs: SpanMs = 60_000;
/** What a request says of its wait is written for people. */
const sayEveryMs: SpanMs = 1000;

export function judgeChange(
  turn: Transition,
  draft: DataStoreDraft,
  lease: LeaseRecord,
  request: RequestRecord,
): SwitchoverDecision {
  const { sight } = draft.local;
  return decideSwitchover({
    request: { ...request, toRegion: wantedRegion(draft, request) },
    lease,
    dataStore: draft.dataStore,
    regions: turn.state.topology.regions,
    drained: drainedRegions(turn.state),
    inMaintenance: regionsInMaintenance(turn.state),
    // A primary that turns its agent away does not tell what streams from it.
    reports: sight?.waitsFor ? reportsNow(turn, draft) : reportsHeard(turn, draft),
    silent: new Set(draft.dataStore.members.map(hostOf).filter((host) => !isAlive(turn, host))),
    position: sight?.position ?? 0,
    lagMaxBytes,
  });
}

/** The region that the request names; null: the best one. */
export function wantedRegion(
  draft: DataStoreDraft,
  { kind, toRegion }: Pick<RequestRecord, "kind" | "toRegion">,
): RegionName | null {
  if (kind !== "failback" || toRegion) return toRegion;
  return draft.dataStore.members.find((member) => member.promotable)?.region ?? null;
}

/** Lets a pending request wait, and says there what it waits for. False: it has waited long enough. */
export function awaitReadiness(
  turn: Transition,
  draft: DataStoreDraft,
  { record: request, revision, seenAt = turn.at }: SeenRequest,
  { epoch }: LeaseRecord,
  because: string,
): boolean {
  const { since = seenAt, saidAt = Number.NEGATIVE_INFINITY } = draft.tenure ?? {};
  const until = Math.max(seenAt, since) + readyWithinMs;
  if (until <= turn.at) return false;
  draft.holding = `the ${request.kind} waits: ${because}`;
  wakeBy(draft, until);
  const detail = `waits: ${because}`;
  if (request.detail === detail) return true;
  if (turn.at < saidAt + sayEveryMs) {
    wakeBy(draft, saidAt + sayEveryMs);
    return true;
  }
  patchTenure(draft, { saidAt: turn.at });
  // For this epoch only: after another change of primary, nobody expects that this one still comes.
  writeRequest(turn, { ...request, ifEpoch: epoch }, revision, "pending", detail);
  return true;
}
