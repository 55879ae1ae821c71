/**
 * Which agent sends notifications, and when alerts are posted. One agent speaks for all:
 * the first region of the failover plan that is alive.
 * `core/review/alert.ts` decides what it says.
 *
 * - The record in the control store says who was told what, so that another agent goes on when the speaker dies.
 * SPEAKER-2. Without the control store the first region speaks that a majority of the agents can be heard from. A region that hears no
 *     majority is probably cut off itself: others speak about it, and it speaks only after a minute.
 * SPEAKER-3. A region that has failed to deliver a message for a while, such as one without a way out, leaves it to the next.
 */

import { alertJson } from "../../core/model/diagnostic-json.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { Alert, AlertRecord } from "../../core/model/notification.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import type { InstantMs, SpanMs, WallMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { isVoteQuorum, votersByRegionOf, votersOf } from "../../core/model/voters.ts";
import type { AlertFacts } from "../../core/review/alert-text.ts";

const postEveryMs = 30_000;
const cutOffForMs = 60_000;
/** After so long without the control store an agent has to look again before it speaks of what stands. */
const [longAwayMs, settleMs] = [10_000, 3_000];
/** Four beacons. What a link loses is counted over ten seconds, and a region that is cut off would still hear the others. */
const silentAfterMs = 2_000;

/** An agent's contact with the control store. */
export interface Contact {
  /** null: it has contact. */
  readonly lostAt: InstantMs | null;
  readonly settledAt: InstantMs;
}

export function nextContact({ lostAt, settledAt }: Contact, isAway: boolean, now: InstantMs): Contact {
  if (isAway) return { lostAt: lostAt ?? now, settledAt };
  return { lostAt: null, settledAt: longAwayMs < now - (lostAt ?? now) ? now + settleMs : settledAt };
}

interface SenderFacts extends Contact {
  readonly topology: Topology;
  readonly view: StatusView;
  readonly alarm: AlertRecord | undefined;
  readonly now: InstantMs;
  /** Since the last beacon of a region. */
  readonly silenceMs: (region: RegionName) => SpanMs;
}

export function isSender(self: RegionName, facts: SenderFacts): boolean {
  const { topology, view, lostAt, now } = facts;
  const plan = votersOf(topology);
  if (lostAt === null) {
    const isAlive = (name: RegionName) =>
      hostViews(view).some((one) => one.name === name && one.agentAlive && !one.isGone);
    const alive = plan.filter((name) => name === self || isAlive(name));
    const notifications = Object.values(facts.alarm?.told ?? {});
    // SPEAKER-3.
    const failed = new Set(notifications.flatMap(({ isDone, failedBy = [] }) => (isDone ? [] : failedBy)));
    return facts.settledAt <= now && (alive.find((name) => !failed.has(name)) ?? alive[0]) === self;
  }
  // SPEAKER-2.
  const reachable = new Set([self]);
  for (const { from, to, lostPercent } of view.links ?? [])
    if (to === self && lostPercent < 50 && facts.silenceMs(from) < silentAfterMs) reachable.add(from);
  const isMajority = isVoteQuorum(votersByRegionOf(topology), (name) => reachable.has(name));
  return isMajority ? plan.find((name) => reachable.has(name)) === self : cutOffForMs <= now - lostAt;
}

/** What Alertmanager gets: firing alerts, and those resolved since `posted`. null: nothing is due. */
export function alertsToPost(
  posted: readonly Alert[],
  postedMsAgo: SpanMs,
  active: AlertFacts["standing"],
  now: WallMs,
): readonly Alert[] | null {
  const alerts = active.map(({ condition, since }) => ({ ...alertJson(condition), since, until: null }));
  const firing = posted.filter(({ until }) => until === null);
  const resolved = firing.filter(({ key }) => !alerts.some((alert) => alert.key === key));
  const isChanged = resolved.length > 0 || alerts.length !== firing.length;
  if (!isChanged && (alerts.length === 0 || postedMsAgo < postEveryMs)) return null;
  return [...alerts, ...resolved.map((alert) => ({ ...alert, until: now }))];
}

/** The alarm with all its conditions long over. */
export function expired(alert: AlertRecord): AlertRecord {
  const conditions = Object.entries(alert.conditions).map(([key, one]) => [key, { ...one, until: 0 }]);
  return { ...alert, conditions: Object.fromEntries(conditions) };
}
