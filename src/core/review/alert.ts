/**
 * Decides when receivers are notified. It takes the current conditions, and returns the next alert record and the due
 * notifications.
 *
 * ALARM-1. One incident is one alert: every condition joins it until there has been none for `quietPeriodMs`. A flapping
 *     region therefore causes one notification, and one more when it is resolved.
 * ALARM-2. A notification is recorded before it is sent, and marked afterwards. Its ID stays the same when another agent
 *     resends it, so that a receiver can deduplicate it.
 * ALARM-3. An open alert sends `worse` only for a condition that it has not had in the last `quietPeriodMs`, and that is
 *     urgent enough for the receiver. It does so at most once in `repeatAfterMs`, unless the condition cancels an
 *     acknowledgement, is the first that affects users, or is a break-glass access.
 * ALARM-4. Less urgent conditions may last for weeks. An alert therefore resolves for a receiver once the conditions of its
 *     urgency have been gone for `quietPeriodMs`, and a later one reopens it for that receiver.
 * ALARM-5. An acknowledgement covers the conditions that had begun by then, and those that follow within `repeatAfterMs`, are
 *     no more urgent and affect no users. Any other equally urgent condition cancels it, and is a new alert for a pager,
 *     because pagers stay silent for an acknowledged one.
 * ALARM-6. An urgent alert that is not acknowledged is repeated, and sooner if it affects users: the operator may have missed
 *     it.
 * ALARM-7. A receiver that last heard that users may not be served is notified after `repeatAfterMs` that they are, and of the
 *     remaining conditions. That is sent as `worse`, the only update that all receivers support, and is no new alert.
 * ALARM-8. A silenced condition joins no alert. One that has already joined is not repeated, and is resolved only when it is over.
 * ALARM-9. No alert resolves while an outage is about to join it, as in the first seconds of an agent after a recovery.
 * ALARM-10. A failover can be approved seconds before its alert opens. The decision therefore also acknowledges an alert that
 *     opens within `detectionMs`, but not during an outage that began after the decision.
 */
import type { Diagnostic } from "../model/diagnostic.ts";
import { alertJson } from "../model/diagnostic-json.ts";
import type { HostName } from "../model/id.ts";
import type {
  Acknowledgement,
  AlertCondition,
  AlertRecord,
  NotificationMessage,
  Notifier,
  SentNotification,
  Urgency,
} from "../model/notification.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { type AlertFacts, type DueNotification, notificationOf, ranks, relevantTo } from "./alert-text.ts";
import { isCovered } from "./conditions/services.ts";
import { conditionsOf } from "./conditions.ts";
import { isSilenced } from "./silences.ts";
import { affectsCustomers, verdictOf } from "./verdict.ts";

export const quietPeriodMs: SpanMs = 120_000;
export const repeatAfterMs: SpanMs = 60_000;
const remindOutageAfterMs: SpanMs = 3_600_000;
/** As often as Alertmanager repeats a notification. */
const remindAfterMs: SpanMs = 4 * 3_600_000;
/** The current sender resends a notification that is not marked as sent after this time. */
export const sendWithinMs: SpanMs = 20_000;

/** The number of past periods kept for one condition. It bounds the record, which is always written whole. */
const timesMax = 100;

/** How long a condition must last before it raises an alert. Shorter ones occur in every change of primary. */
const alertAfterMs: Readonly<Record<string, SpanMs>> = {
  // An agent counts as silent only after a while. One that was restarted is back a moment later.
  "region-silent": 1_000,
  damaged: 0,
  disk: 0,
  "emergency-access": 0,
  // It has outlasted the TTL already.
  "resolver-stale": 0,
  // A restarted member is back by then.
  "store-member-silent": 30_000,
  // A standby that restarts, or follows a new primary, is back by then.
  unprotected: 60_000,
};

/** After a switchover between two members, the old primary streams again within this time. */
const commitsAloneMs: SpanMs = 15_000;

export function hasLastedLongEnough({ code, severity, params }: Diagnostic, activeMs: SpanMs): boolean {
  if (params.isPassing) return false;
  if (params.variant === "commits-alone") return commitsAloneMs <= activeMs;
  return activeMs >= (alertAfterMs[code] ?? (severity === "error" ? 3_000 : 30_000));
}

export interface AlertStep {
  /** Null if the record is unchanged. */
  readonly record: AlertRecord | null;
  /** To send once the record is written. */
  readonly due: readonly { readonly notifier: Notifier; readonly notice: NotificationMessage }[];
}

export function nextAlertStep(last: AlertRecord | null, facts: AlertFacts): AlertStep {
  const before = last && notAfter(last, facts.now);
  const worth = facts.activeConditions.filter(
    ({ condition }) =>
      isWorth(alertJson(condition).urgency, facts.notifiers) && !isSilenced(facts.view, condition),
  );
  const isOpen =
    before !== null && (before.closedAt === null || (worth.length === 0 && !isResolutionSent(before)));
  const open = isOpen ? before : null;
  if (open === null && worth.length === 0) return { record: null, due: [] };
  const current = conditionsOf(facts.view);
  // ALARM-8.
  const silenced = new Set(current.filter((one) => isSilenced(facts.view, one)).map(({ key }) => key));
  const followed = stillAcknowledged(
    follow(open ?? opened(facts, before?.closedAt ?? null), worth, silenced, facts),
  );
  const hasLapsed = Boolean(open?.acknowledged) && followed.acknowledged === null;
  // ALARM-9.
  const isOutage = current.some(
    ({ key, severity, params }) =>
      severity === "error" && affectsCustomers(key) && !params.isPassing && !silenced.has(key),
  );
  const alarm =
    !isOutage && isQuiet(Object.values(followed.conditions), facts.now)
      ? { ...followed, closedAt: followed.closedAt ?? facts.now }
      : followed;
  const isServed = verdictOf(facts.view, current).served === "yes";
  const due = facts.notifiers.flatMap((notifier) => {
    const due = dueTo(notifier, alarm, facts.now, { hasLapsed, isServed, isOutage, silenced });
    if (due === null) return [];
    const last = alarm.told[notifier.name];
    const isAnother = due.about === "worse" && last?.number !== due.number && hasGrown(alarm, newsAt(last));
    return [{ notifier, ...due, alert: (last?.alert ?? 1) + (isAnother ? 1 : 0) }];
  });
  const notifications = Object.fromEntries(
    due.map(({ notifier: { name }, about, number, alert }): [string, SentNotification] => {
      const known = alarm.told[name];
      const failedBy = known?.number === number ? known.failedBy : undefined;
      const notification = {
        number,
        about,
        by: facts.self,
        at: facts.now,
        isDone: false,
        ...(about === "acknowledged" && { newsAt: newsAt(known) }),
        ...(alert > 1 && { alert }),
        ...(!isServed && { wasUnserved: true }),
      };
      return [name, failedBy ? { ...notification, failedBy } : notification];
    }),
  );
  const record = { ...alarm, told: { ...alarm.told, ...notifications } };
  if (JSON.stringify(record) === JSON.stringify(last)) return { record: null, due: [] };
  return {
    record,
    due: due.map(({ notifier, ...due }) => ({
      notifier,
      notice: notificationOf(record, notifier, due, facts),
    })),
  };
}

/** Marks a notification as sent. Returns null if a later one has replaced it. */
export function markedSent(alert: AlertRecord, notifier: string, number: number): AlertRecord | null {
  const notification = alert.told[notifier];
  if (notification?.number !== number || notification.isDone) return null;
  return { ...alert, told: { ...alert.told, [notifier]: { ...notification, isDone: true } } };
}

/** Records that a region could not deliver a notification. Returns null if a later one has replaced it. */
export function markedFailed(
  alert: AlertRecord,
  notifier: string,
  number: number,
  host: HostName,
): AlertRecord | null {
  const notification = alert.told[notifier];
  if (notification?.number !== number || notification.isDone || notification.failedBy?.includes(host))
    return null;
  const failedBy = [...(notification.failedBy ?? []), host];
  // `at`: the next region need not wait.
  return { ...alert, told: { ...alert.told, [notifier]: { ...notification, at: 0, failedBy } } };
}

/** A page opens an alert even without receivers, for the console and for the review. */
function isWorth(urgency: Urgency, notifiers: readonly Notifier[]): boolean {
  if (urgency === "page") return true;
  return notifiers.some((notifier) => ranks[notifier.urgency] <= ranks[urgency]);
}

function opened({ now }: AlertFacts, previousClosedAt: WallMs | null): AlertRecord {
  const id = `alarm-${Math.round(now / 1000)}`;
  return {
    schema: 1,
    id,
    openedAt: now,
    ...(previousClosedAt !== null && previousClosedAt <= now && { previousClosedAt }),
    conditions: {},
    acknowledged: null,
    closedAt: null,
    told: {},
  };
}

/** ALARM-1. */
function follow(
  alert: AlertRecord,
  active: AlertFacts["activeConditions"],
  silenced: ReadonlySet<string>,
  { now, view }: AlertFacts,
): AlertRecord {
  const conditions = { ...alert.conditions };
  const keys = new Set(active.map(({ condition }) => condition.key));
  for (const [key, known] of Object.entries(conditions))
    if (known.until === null && !keys.has(key) && !silenced.has(key) && !isCovered(view, key))
      conditions[key] = { ...known, until: now };
  for (const { condition, since } of active) {
    const known = conditions[condition.key];
    const { urgency } = alertJson(condition);
    const isRisen = known !== undefined && ranks[known.urgency] < ranks[urgency];
    // The text of a condition may change while it stands, such as how much of a link is lost.
    if (known?.until === null && !isRisen) {
      // Only a disk's new text is worth a write, because its last percents decide what to do.
      if (condition.code === "disk" && condition.text !== (known.latest ?? known.text))
        conditions[condition.key] = { ...known, latest: condition.text };
      continue;
    }
    // ALARM-5: users were served in between, and the operator who acknowledged the alert may be asleep.
    const isRelapse = known !== undefined && alert.acknowledged !== null && affectsCustomers(condition.key);
    // A flapping condition counts as the same one.
    const same = known && !isRisen && !isRelapse && now - (known.until ?? now) < quietPeriodMs ? known : null;
    // An operator who was notified of a lost region expects its effects.
    const cause = conditions[`region-silent/${condition.params.region ?? ""}`];
    const knownAt = cause?.until === null && !isRelapse ? cause.joinedAt : undefined;
    // Its beginning is that of the first text.
    const isFuller = same !== null && condition.code === "disk" && same.text !== condition.text;
    const returned =
      known?.until != null && affectsCustomers(condition.key)
        ? { at: since, after: timesOf(known, now).slice(-timesMax) }
        : known?.returned;
    conditions[condition.key] = {
      ...(returned && { returned }),
      urgency,
      ...(isFuller ? { text: same.text, latest: condition.text } : { text: condition.text }),
      since: same?.since ?? since,
      until: null,
      joinedAt: same?.joinedAt ?? knownAt ?? now,
    };
  }
  const next = { ...alert, conditions };
  const beganAt = firstConditionAt(alert);
  return beganAt < firstConditionAt(next) ? { ...next, beganAt } : next;
}

/** When the alert's first condition began. The alert itself opens later. */
export function firstConditionAt(alert: AlertRecord): WallMs {
  const starts = Object.values(alert.conditions).map((one) => one.returned?.after[0]?.[0] ?? one.since);
  return afterPrevious(alert, Math.min(alert.beganAt ?? alert.openedAt, ...starts));
}

/** A condition can be older than the previous alert, whose review already covers that time. */
function afterPrevious({ previousClosedAt }: AlertRecord, at: WallMs): WallMs {
  return Math.max(at, previousClosedAt ?? at);
}

/** Requests fail for up to this long before an agent diagnoses the fault. */
const detectionMs: SpanMs = 20_000;

/** The period whose requests the alert's review counts. */
export function impactPeriodOf(
  alert: AlertRecord,
  now: WallMs,
): { readonly from: WallMs; readonly to: WallMs } {
  return { from: afterPrevious(alert, firstConditionAt(alert) - detectionMs), to: alert.closedAt ?? now };
}

/** The periods in which a condition was active, the oldest first. */
export function timesOf(
  { since, until, returned }: AlertCondition,
  now: WallMs,
): readonly (readonly [WallMs, WallMs])[] {
  return [...(returned?.after ?? []), [returned?.at ?? since, until ?? now]];
}

/** ALARM-5. */
function stillAcknowledged(alert: AlertRecord): AlertRecord {
  const { acknowledged, lapsed = acknowledged } = alert;
  if (!acknowledged || !lapsed) return alert;
  // An operator who approves a failover knows that writes have stopped, seconds before that joins the alert.
  const unseen = Object.entries(alert.conditions).filter(
    ([key, { since, joinedAt = since }]) =>
      !(affectsCustomers(key) && since <= acknowledged.at && acknowledged.at < joinedAt),
  );
  if (!hasGrown({ ...alert, conditions: Object.fromEntries(unseen) }, acknowledged.at)) return alert;
  return { ...alert, acknowledged: null, lapsed };
}

/** Whether operators who knew all conditions at that time need another notification (ALARM-5). */
function hasGrown({ conditions }: AlertRecord, at: WallMs): boolean {
  const active = Object.entries(conditions).filter(([, { until }]) => until === null);
  const isNew = ({ since, joinedAt = since }: AlertCondition) => at < joinedAt;
  const known = active.filter(([, condition]) => !isNew(condition));
  const worst = Math.max(0, ...known.map(([, { urgency }]) => ranks[urgency]));
  return active.some(
    ([key, condition]) =>
      isNew(condition) &&
      worst <= ranks[condition.urgency] &&
      (affectsCustomers(key) ||
        at + repeatAfterMs <= condition.since ||
        (known.length > 0 && worst < ranks[condition.urgency])),
  );
}

/** Covers every recorded condition (ALARM-5), even if the clock of the agent that wrote it is ahead. */
export function withAcknowledgement(alert: AlertRecord, by: string, now: WallMs): AlertRecord {
  const joined = Object.values(alert.conditions).map(({ since, joinedAt = since }) => joinedAt);
  const sentTimes = Object.values(alert.told).map(({ at }) => at + 1);
  return { ...alert, acknowledged: { by, at: Math.max(now, ...joined, ...sentTimes) } };
}

/** ALARM-10. `seen` is the ID of the alert that was open at the decision. */
export function decisionCovers(
  { id, conditions }: AlertRecord,
  { at, seen }: { readonly at: WallMs; readonly seen: string | undefined },
  now: WallMs,
): boolean {
  const hasLaterOutage = Object.entries(conditions).some(
    ([key, { since, until }]) => affectsCustomers(key) && until === null && at < since,
  );
  return Math.abs(now - at) <= detectionMs && (id === seen || !hasLaterOutage);
}

/** When a notifier last heard what is wrong. */
function newsAt(last: SentNotification | undefined): WallMs {
  return last?.newsAt ?? last?.at ?? 0;
}

/** Returns the oldest first. */
export function acknowledgementsOf({ lapsed, acknowledged }: AlertRecord): readonly Acknowledgement[] {
  return [lapsed, acknowledged].filter((one) => one !== undefined && one !== null);
}

function isQuiet(conditions: readonly AlertCondition[], now: WallMs): boolean {
  return conditions.every(({ until }) => until !== null && now - until >= quietPeriodMs);
}

function isResolutionSent({ told }: AlertRecord): boolean {
  return Object.values(told).every(({ about, isDone }) => about === "over" && isDone);
}

/** Limits all times to `now`, so that a clock that was ahead, here or at the previous sender, delays no notification. */
function notAfter(alert: AlertRecord, now: WallMs): AlertRecord {
  const past = (at: WallMs) => (now < at ? now - 1 : at);
  const each = <T>(entries: Readonly<Record<string, T>>, change: (one: T) => T) =>
    Object.fromEntries(Object.entries(entries).map(([key, one]) => [key, change(one)]));
  const { acknowledged } = alert;
  return {
    ...alert,
    acknowledged: acknowledged && { ...acknowledged, at: Math.min(acknowledged.at, now) },
    conditions: each(alert.conditions, ({ joinedAt, ...one }) => ({
      ...one,
      until: one.until === null ? null : past(one.until),
      ...(joinedAt !== undefined && { joinedAt: past(joinedAt) }),
    })),
    told: each(alert.told, (one) => ({
      ...one,
      at: past(one.at),
      ...(one.newsAt !== undefined && { newsAt: past(one.newsAt) }),
    })),
  };
}

function dueTo(
  notifier: Notifier,
  alert: AlertRecord,
  now: WallMs,
  {
    hasLapsed,
    isServed,
    isOutage,
    silenced,
  }: {
    readonly hasLapsed: boolean;
    readonly isServed: boolean;
    readonly isOutage: boolean;
    readonly silenced: ReadonlySet<string>;
  },
): DueNotification | null {
  const last = alert.told[notifier.name];
  const worth = relevantTo(notifier, Object.values(alert.conditions));
  if (last === undefined)
    return worth.some(({ until }) => until === null) ? { about: "opened", number: 1 } : null;
  // ALARM-2: its sender is gone.
  if (!last.isDone && now - last.at < sendWithinMs) return null;
  const next = (about: NotificationMessage["about"]) => ({ about, number: last.number + 1 });
  const isNew = worth.some(({ since, until, joinedAt = since }) => until === null && newsAt(last) < joinedAt);
  // ALARM-4.
  const isOver = alert.closedAt !== null || (!isOutage && isQuiet(worth, now));
  if (last.about === "over" && !isOver) return isNew ? next("opened") : null;
  if (last.about !== "over" && isOver) return next("over");
  if (!last.isDone) return { about: last.about, number: last.number };
  if (isOver) return null;
  if (alert.acknowledged !== null && last.at < alert.acknowledged.at && last.about !== "acknowledged")
    return next("acknowledged");
  // ALARM-3. A condition that the acknowledgement does not cover is sent at once.
  const hasNewAccess = Object.entries(alert.conditions).some(
    ([key, { since, joinedAt = since }]) => key.startsWith("emergency-access/") && newsAt(last) < joinedAt,
  );
  const isAtOnce =
    hasLapsed || hasNewAccess || last.about === "acknowledged" || newsAt(last) < affectsUsersSince(alert);
  if (isNew && (isAtOnce || now - last.at >= repeatAfterMs)) return next("worse");
  // ALARM-7.
  const isBetter = last.wasUnserved && isServed && worth.some(({ until }) => until === null);
  if (isBetter && repeatAfterMs <= now - last.at) return next("worse");
  // ALARM-6.
  const isForgotten = alert.acknowledged === null && remindAfter(alert, silenced) <= now - last.at;
  return isForgotten ? { ...next("opened"), isAgain: true } : null;
}

/** When the first condition that affects users joined the alert, or 0 if none has. */
function affectsUsersSince({ conditions }: AlertRecord): WallMs {
  const joined = Object.entries(conditions).flatMap(([key, { since, joinedAt = since }]) =>
    affectsCustomers(key) ? [joinedAt] : [],
  );
  return joined.length === 0 ? 0 : Math.min(...joined);
}

function remindAfter({ conditions }: AlertRecord, silenced: ReadonlySet<string>): SpanMs {
  const active = Object.entries(conditions).filter(
    ([key, { until }]) => until === null && !silenced.has(key),
  );
  if (active.some(([key]) => affectsCustomers(key))) return remindOutageAfterMs;
  return active.some(([, { urgency }]) => urgency === "page") ? remindAfterMs : Number.POSITIVE_INFINITY;
}
