/**
 * Decides which agent sends notifications, and when alerts are posted. The sender is the first live region of
 * the failover plan. `core/review/alert.ts` decides the content. The control store records each notification,
 * so that another agent can continue if the sender dies.
 *
 * SPEAKER-2. Without the control store, the sender is the first region that receives beacons from a majority
 *   of agents. Any other region is probably isolated and reported by the others, so it sends only after a
 *   minute.
 *
 * SPEAKER-3. A region whose deliveries keep failing, such as one without outbound access, yields to the next.
 */

import { alertJson } from "../../core/model/diagnostic-json.ts";
import type { HostName } from "../../core/model/id.ts";
import type { Alert, AlertRecord } from "../../core/model/notification.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import type { InstantMs, SpanMs, WallMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { isVoteQuorum, votersByRegionOf, votersOf } from "../../core/model/voters.ts";
import type { AlertFacts } from "../../core/review/alert-text.ts";

const postEveryMs = 30_000;
const cutOffForMs = 60_000;
/** After losing the control store for `longAwayMs`, an agent observes for `settleMs` before it reports conditions. */
const [longAwayMs, settleMs] = [10_000, 3_000];
/**
 * Four beacon intervals. Packet loss is averaged over ten seconds, so by that measure an isolated region
 * would still seem connected.
 */
const silentAfterMs = 2_000;

/** An agent's contact with the control store. */
export interface Contact {
  /** Null while the agent has contact. */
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
  /** Returns the time since a region's last beacon. */
  readonly silenceMs: (host: HostName) => SpanMs;
}

export function isSender(self: HostName, facts: SenderFacts): boolean {
  const { topology, view, lostAt, now } = facts;
  const plan = votersOf(topology);
  if (lostAt === null) {
    const isAlive = (name: HostName) =>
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

/** Returns the firing alerts and those resolved since `posted`, for Alertmanager, or null if no post is due. */
export function alertsToPost(
  posted: readonly Alert[],
  postedMsAgo: SpanMs,
  active: AlertFacts["activeConditions"],
  now: WallMs,
): readonly Alert[] | null {
  const alerts = active.map(({ condition, since }) => ({ ...alertJson(condition), since, until: null }));
  const firing = posted.filter(({ until }) => until === null);
  const resolved = firing.filter(({ key }) => !alerts.some((alert) => alert.key === key));
  const isChanged = resolved.length > 0 || alerts.length !== firing.length;
  if (!isChanged && (alerts.length === 0 || postedMsAgo < postEveryMs)) return null;
  return [...alerts, ...resolved.map((alert) => ({ ...alert, until: now }))];
}

/** Returns the alert as closed, with all its conditions marked as resolved long ago. */
export function expired(alert: AlertRecord): AlertRecord {
  const conditions = Object.entries(alert.conditions).map(([key, one]) => [key, { ...one, until: 0 }]);
  return { ...alert, closedAt: alert.openedAt, conditions: Object.fromEntries(conditions) };
}
