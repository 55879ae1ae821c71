/**
 * Decides when people get a message. Conditions in, the next alarm record and the messages that are due out.
 *
 * ALARM-1. One trouble is one alarm: whatever goes wrong until all has been calm for `quietPeriodMs` joins it. So a flapping region is one
 *     message, and one more when it is over.
 * ALARM-2. A message is written into the record before it is sent, and marked afterwards. Its id stays the same when another agent
 *     sends it again, so that a receiver can drop the repetition.
 * ALARM-3. An open alarm sends `worse` only for a condition that it has not had in the last `quietPeriodMs`, as urgent as the notifier asks for,
 *     and at most once in `repeatAfterMs`, unless it ends an acknowledgement, or is the first that hurts customers.
 * ALARM-4. Less urgent conditions may stand for weeks. So a notifier hears that it is over once all that it wants to hear of has been
 *     calm for `quietPeriodMs`, and what comes later opens the alarm again for it.
 * ALARM-5. An acknowledgement covers what had begun by then, and what follows within `repeatAfterMs`, is no more urgent and hurts no customers.
 *     Anything else that is as urgent ends it, and is an alert of its own for a pager, which wakes nobody for an acknowledged one.
 * ALARM-6. What is urgent, stands and has been acknowledged by nobody is told again, sooner if it hurts customers: who was asleep, or
 *     without a network, has missed the message.
 * ALARM-7. Who heard last that customers are not served, or may not be, hears after `repeatAfterMs` that they are, and what is left. It goes
 *     as `worse`, the one form that all receivers know for an open alarm, and is no new alert.
 */
import type { Diagnostic } from "../model/diagnostic.ts";
import { alertJson } from "../model/diagnostic-json.ts";
import type { RegionName } from "../model/id.ts";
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
import { affectsCustomers, verdictOf } from "./verdict.ts";

export const quietPeriodMs: SpanMs = 120_000;
export const repeatAfterMs: SpanMs = 60_000;
const remindHurtAfterMs: SpanMs = 3_600_000;
/** As often as Alertmanager repeats a notification. */
const remindAfterMs: SpanMs = 4 * 3_600_000;
/** A message that is not marked as sent after this time is sent by the agent that speaks then. */
export const sendWithinMs: SpanMs = 20_000;

/** Of one condition: a record is written whole. */
const timesMax = 100;

/** How long a condition stands before it is worth a message. Others pass by themselves, as in every change of primary. */
const tellAfterMs: Readonly<Record<string, SpanMs>> = {
  // An agent counts as silent only after a while. One that was restarted is back a moment later.
  "region-silent": 1_000,
  damaged: 0,
  disk: 0,
  "emergency-access": 0,
  // A restarted member is back by then.
  "store-member-silent": 30_000,
  // A copy that restarts, or follows a new primary, is back by then.
  unprotected: 60_000,
};

/** After a switchover between two members, the old primary streams again within this time. */
const commitsAloneMs: SpanMs = 15_000;

export function isLasting({ code, severity, params }: Diagnostic, stoodMs: SpanMs): boolean {
  if (params.isPassing) return false;
  if (params.variant === "commits-alone") return commitsAloneMs <= stoodMs;
  return stoodMs >= (tellAfterMs[code] ?? (severity === "error" ? 3_000 : 30_000));
}

export interface AlertStep {
  /** null: nothing is to be written. */
  readonly record: AlertRecord | null;
  /** To send once the record is written. */
  readonly due: readonly { readonly notifier: Notifier; readonly notice: NotificationMessage }[];
}

export function nextAlertStep(last: AlertRecord | null, facts: AlertFacts): AlertStep {
  const before = last && notAfter(last, facts.now);
  const worth = facts.standing.filter(({ condition }) =>
    isWorth(alertJson(condition).urgency, facts.notifiers),
  );
  const isOpen = before !== null && (before.closedAt === null || (worth.length === 0 && !isToldOver(before)));
  const open = isOpen ? before : null;
  if (open === null && worth.length === 0) return { record: null, due: [] };
  const followed = stillAcknowledged(follow(open ?? opened(facts), worth, facts));
  const hasLapsed = Boolean(open?.acknowledged) && followed.acknowledged === null;
  const alarm = isCalm(Object.values(followed.conditions), facts.now)
    ? { ...followed, closedAt: followed.closedAt ?? facts.now }
    : followed;
  const isServed = verdictOf(facts.view, conditionsOf(facts.view)).served === "yes";
  const due = facts.notifiers.flatMap((notifier) => {
    const due = dueTo(notifier, alarm, facts.now, { hasLapsed, isServed });
    if (due === null) return [];
    const last = alarm.told[notifier.name];
    const isAnother = due.about === "worse" && last?.number !== due.number && hasGrown(alarm, newsAt(last));
    return [{ notifier, ...due, alert: (last?.alert ?? 1) + (isAnother ? 1 : 0) }];
  });
  const told = Object.fromEntries(
    due.map(({ notifier: { name }, about, number, alert }): [string, SentNotification] => {
      const known = alarm.told[name];
      const failedBy = known?.number === number ? known.failedBy : undefined;
      const told = {
        ...{ number, about, by: facts.self, at: facts.now, isDone: false },
        ...(about === "acknowledged" && { newsAt: newsAt(known) }),
        ...(alert > 1 && { alert }),
        ...(!isServed && { wasUnserved: true }),
      };
      return [name, failedBy ? { ...told, failedBy } : told];
    }),
  );
  const record = { ...alarm, told: { ...alarm.told, ...told } };
  if (JSON.stringify(record) === JSON.stringify(last)) return { record: null, due: [] };
  return {
    record,
    due: due.map(({ notifier, ...due }) => ({
      notifier,
      notice: notificationOf(record, notifier, due, facts),
    })),
  };
}

/** Marks a message as sent. null: it is another one by now. */
export function markedSent(alarm: AlertRecord, notifier: string, number: number): AlertRecord | null {
  const told = alarm.told[notifier];
  if (told?.number !== number || told.isDone) return null;
  return { ...alarm, told: { ...alarm.told, [notifier]: { ...told, isDone: true } } };
}

/** Notes that a region could not deliver a message. null: it is another one by now. */
export function markedFailed(
  alarm: AlertRecord,
  notifier: string,
  number: number,
  region: RegionName,
): AlertRecord | null {
  const told = alarm.told[notifier];
  if (told?.number !== number || told.isDone || told.failedBy?.includes(region)) return null;
  const failedBy = [...(told.failedBy ?? []), region];
  // `at`: the next region need not wait.
  return { ...alarm, told: { ...alarm.told, [notifier]: { ...told, at: 0, failedBy } } };
}

/** What hurts customers is an alarm without any notifier too: people see it in the console, and review it. */
function isWorth(urgency: Urgency, notifiers: readonly Notifier[]): boolean {
  if (urgency === "page") return true;
  return notifiers.some((notifier) => ranks[notifier.urgency] <= ranks[urgency]);
}

function opened({ now }: AlertFacts): AlertRecord {
  const id = `alarm-${Math.round(now / 1000)}`;
  return { schema: 1, id, openedAt: now, conditions: {}, acknowledged: null, closedAt: null, told: {} };
}

/** ALARM-1. */
function follow(
  alarm: AlertRecord,
  standing: AlertFacts["standing"],
  { now, view }: AlertFacts,
): AlertRecord {
  const conditions = { ...alarm.conditions };
  const keys = new Set(standing.map(({ condition }) => condition.key));
  for (const [key, known] of Object.entries(conditions))
    if (known.until === null && !keys.has(key) && !isCovered(view, key))
      conditions[key] = { ...known, until: now };
  for (const { condition, since } of standing) {
    const known = conditions[condition.key];
    const { urgency } = alertJson(condition);
    const isRisen = known !== undefined && ranks[known.urgency] < ranks[urgency];
    // The text of a condition may change while it stands, such as how much of a link is lost.
    if (known?.until === null && !isRisen) {
      // The record is not written for that, but for a disk, of which the last percents decide what to do.
      if (condition.code === "disk" && condition.text !== (known.latest ?? known.text))
        conditions[condition.key] = { ...known, latest: condition.text };
      continue;
    }
    // ALARM-5: customers were served in between, and the person who acknowledged it may be asleep.
    const isRelapse = known !== undefined && alarm.acknowledged !== null && affectsCustomers(condition.key);
    // It flaps: the same trouble still.
    const same = known && !isRisen && !isRelapse && now - (known.until ?? now) < quietPeriodMs ? known : null;
    // Whoever heard of a lost region knows what that brings with it.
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
  return { ...alarm, conditions };
}

/** The first sign of its trouble: it opens only when that has lasted. */
export function beginningOf({ openedAt, conditions }: Pick<AlertRecord, "openedAt" | "conditions">): WallMs {
  return Math.min(
    openedAt,
    ...Object.values(conditions).map((one) => one.returned?.after[0]?.[0] ?? one.since),
  );
}

/** From when until when a condition has stood, the oldest first. */
export function timesOf(
  { since, until, returned }: AlertCondition,
  now: WallMs,
): readonly (readonly [WallMs, WallMs])[] {
  return [...(returned?.after ?? []), [returned?.at ?? since, until ?? now]];
}

/** ALARM-5. */
function stillAcknowledged(alarm: AlertRecord): AlertRecord {
  const { acknowledged, lapsed = acknowledged } = alarm;
  if (!acknowledged || !lapsed) return alarm;
  // Who approves a failover has seen that writes have stopped, some seconds before that joins the alarm.
  const unseen = Object.entries(alarm.conditions).filter(
    ([key, { since, joinedAt = since }]) =>
      !(affectsCustomers(key) && since <= acknowledged.at && acknowledged.at < joinedAt),
  );
  if (!hasGrown({ ...alarm, conditions: Object.fromEntries(unseen) }, acknowledged.at)) return alarm;
  return { ...alarm, acknowledged: null, lapsed };
}

/** Whether people who knew of all that stood at that time have to hear of it again (ALARM-5). */
function hasGrown({ conditions }: AlertRecord, at: WallMs): boolean {
  const standing = Object.entries(conditions).filter(([, { until }]) => until === null);
  const isNew = ({ since, joinedAt = since }: AlertCondition) => at < joinedAt;
  const known = standing.filter(([, condition]) => !isNew(condition));
  const worst = Math.max(0, ...known.map(([, { urgency }]) => ranks[urgency]));
  return standing.some(
    ([key, condition]) =>
      isNew(condition) &&
      worst <= ranks[condition.urgency] &&
      (affectsCustomers(key) ||
        at + repeatAfterMs <= condition.since ||
        (known.length > 0 && worst < ranks[condition.urgency])),
  );
}

/** Covers all that the record tells (ALARM-5), although the clock of the agent that wrote it may be ahead. */
export function withAcknowledgement(alarm: AlertRecord, by: string, now: WallMs): AlertRecord {
  const joined = Object.values(alarm.conditions).map(({ since, joinedAt = since }) => joinedAt);
  const told = Object.values(alarm.told).map(({ at }) => at + 1);
  return { ...alarm, acknowledged: { by, at: Math.max(now, ...joined, ...told) } };
}

/** When a notifier last heard what is wrong. */
function newsAt(last: SentNotification | undefined): WallMs {
  return last?.newsAt ?? last?.at ?? 0;
}

/** The first one first. */
export function acknowledgementsOf({ lapsed, acknowledged }: AlertRecord): readonly Acknowledgement[] {
  return [lapsed, acknowledged].filter((one) => one !== undefined && one !== null);
}

function isCalm(conditions: readonly AlertCondition[], now: WallMs): boolean {
  return conditions.every(({ until }) => until !== null && now - until >= quietPeriodMs);
}

function isToldOver({ told }: AlertRecord): boolean {
  return Object.values(told).every(({ about, isDone }) => about === "over" && isDone);
}

/** A clock that was ahead, here or at the agent that spoke before, must not keep messages back until others have caught up. */
function notAfter(alarm: AlertRecord, now: WallMs): AlertRecord {
  const past = (at: WallMs) => (now < at ? now - 1 : at);
  const each = <T>(entries: Readonly<Record<string, T>>, change: (one: T) => T) =>
    Object.fromEntries(Object.entries(entries).map(([key, one]) => [key, change(one)]));
  const { acknowledged } = alarm;
  return {
    ...alarm,
    acknowledged: acknowledged && { ...acknowledged, at: Math.min(acknowledged.at, now) },
    conditions: each(alarm.conditions, ({ joinedAt, ...one }) => ({
      ...one,
      until: one.until === null ? null : past(one.until),
      ...(joinedAt !== undefined && { joinedAt: past(joinedAt) }),
    })),
    told: each(alarm.told, (one) => ({
      ...one,
      at: past(one.at),
      ...(one.newsAt !== undefined && { newsAt: past(one.newsAt) }),
    })),
  };
}

function dueTo(
  notifier: Notifier,
  alarm: AlertRecord,
  now: WallMs,
  { hasLapsed, isServed }: { readonly hasLapsed: boolean; readonly isServed: boolean },
): DueNotification | null {
  const last = alarm.told[notifier.name];
  const worth = relevantTo(notifier, Object.values(alarm.conditions));
  if (last === undefined)
    return worth.some(({ until }) => until === null) ? { about: "opened", number: 1 } : null;
  // ALARM-2: its sender is gone.
  if (!last.isDone && now - last.at < sendWithinMs) return null;
  const next = (about: NotificationMessage["about"]) => ({ about, number: last.number + 1 });
  const isNew = worth.some(({ since, until, joinedAt = since }) => until === null && newsAt(last) < joinedAt);
  // ALARM-4.
  const isOver = alarm.closedAt !== null || isCalm(worth, now);
  if (last.about === "over" && !isOver) return isNew ? next("opened") : null;
  if (last.about !== "over" && isOver) return next("over");
  if (!last.isDone) return { about: last.about, number: last.number };
  if (isOver) return null;
  if (alarm.acknowledged !== null && last.at < alarm.acknowledged.at && last.about !== "acknowledged")
    return next("acknowledged");
  // ALARM-3. Who has acknowledged it hears at once of what that does not cover.
  const hasNewAccess = Object.entries(alarm.conditions).some(
    ([key, { since, joinedAt = since }]) => key.startsWith("emergency-access/") && newsAt(last) < joinedAt,
  );
  const isAtOnce =
    hasLapsed || hasNewAccess || last.about === "acknowledged" || newsAt(last) < hurtsSince(alarm);
  if (isNew && (isAtOnce || now - last.at >= repeatAfterMs)) return next("worse");
  // ALARM-7.
  const isBetter = last.wasUnserved && isServed && worth.some(({ until }) => until === null);
  if (isBetter && repeatAfterMs <= now - last.at) return next("worse");
  // ALARM-6.
  const isForgotten = alarm.acknowledged === null && remindAfter(alarm) <= now - last.at;
  return isForgotten ? { ...next("opened"), isAgain: true } : null;
}

/** When the first condition that hurts customers joined it; 0: none has. */
function hurtsSince({ conditions }: AlertRecord): WallMs {
  const joined = Object.entries(conditions).flatMap(([key, { since, joinedAt = since }]) =>
    affectsCustomers(key) ? [joinedAt] : [],
  );
  return joined.length === 0 ? 0 : Math.min(...joined);
}

function remindAfter({ conditions }: AlertRecord): SpanMs {
  const standing = Object.entries(conditions).filter(([, { until }]) => until === null);
  if (standing.some(([key]) => affectsCustomers(key))) return remindHurtAfterMs;
  return standing.some(([, { urgency }]) => urgency === "page") ? remindAfterMs : Number.POSITIVE_INFINITY;
}
