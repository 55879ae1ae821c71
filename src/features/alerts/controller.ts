/**
 * Tells people of faults. One agent speaks for all: the first region of the failover plan that is alive.
 *
 * - The record in the control store says who was told what, so that another agent goes on when the speaker dies.
 * SPEAKER-2. Without the control store the first region speaks that a majority of the agents can be heard from. A region that hears no
 *     majority is probably cut off itself: others speak about it, and it speaks only after a minute.
 * SPEAKER-3. A region that has failed to deliver a message for a while, such as one without a way out, leaves it to the next.
 */

import { alertJson } from "../../core/model/diagnostic-json.ts";
import type { NotifierName, RegionName, Revision } from "../../core/model/id.ts";
import type { AlarmRecord, Notice, Notifier, Urgency } from "../../core/model/notice.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { majorityOf, votersOf } from "../../core/model/voters.ts";
import {
  type AlarmStep,
  isLasting,
  markedFailed,
  markedSent,
  nextAlarm,
  sendWithinMs,
  withAcknowledgement,
} from "../../core/review/alarm.ts";
import type { AlarmFacts } from "../../core/review/alarm-text.ts";
import type { Alert, OpenChannel } from "../../ports/messenger.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import type { AlarmLinks } from "./links.ts";
import { readAlarm } from "./record.ts";

export interface Notifying {
  /** The open alarm; null: there is none. */
  alarm(): AlarmRecord | null;
  /** Open or over. */
  last(): AlarmRecord | null;
  /** Notifiers that cannot be reached -> why. */
  unsent(): ReadonlyMap<string, string>;
  /** Resolves with why not; empty: it is written down, and the notifiers hear of it. */
  acknowledge(by: string, signal: AbortSignal): Promise<string>;
  /** Sends a message to see that it arrives. Resolves with why not; null: no notifier has this name. */
  try(name: string, by: string, signal: AbortSignal): Promise<string | null>;
}

export interface AlertParts {
  /** Notifier of the topology -> where its messages go. Absent: people get no messages. */
  readonly channels?: ReadonlyMap<NotifierName, OpenChannel>;
  /** With which receivers of messages acknowledge an alarm. Absent: they do it in the console. */
  readonly alarmLinks?: AlarmLinks;
  /** Since the last beacon of a region; null: nothing can be said. Absent: not measured. */
  readonly silence?: (region: RegionName) => SpanMs | null;
}

interface Options {
  readonly topology: Topology;
  readonly region: RegionName;
  readonly parts: AlertParts;
  readonly trail: { standing(): AlarmFacts["standing"] };
  readonly view: () => StatusView;
}

const writeTimeoutMs = 1_500;
const postEveryMs = 30_000;
const cutOffForMs = 60_000;
/** After so long without the control store an agent has to look again before it speaks of what stands. */
const [longAwayMs, settleMs] = [10_000, 3_000];
/** Four beacons. What a link loses is counted over ten seconds, and a region that is cut off would still hear the others. */
const unheardMs = 2_000;
const firstRetryMs = 1_000;
/** A mail server that takes a message for some of its people now takes it for the others later, often after five minutes. */
const [restWithinMs, restEveryMs] = [3_600_000, 60_000];
/** A control store that answers and takes no write, such as a full one, counts as away after this time. */
const refusedForMs = 5_000;

export function startAlerts(runtime: Runtime, { topology, region, parts, trail, view }: Options): Notifying {
  const { clock, log, signal } = runtime;
  const links = parts.alarmLinks;
  const channels = parts.channels ?? new Map<string, OpenChannel>();
  const notifiers = topology.notifiers ?? [];
  const messaged = notifiers.filter(({ name }) => channels.get(name)?.kind === "messenger");
  const alerted = notifiers.filter(({ name }) => channels.get(name)?.kind === "alerts");
  const plan = topology.regions.map(({ name }) => name);
  const broken = new Map<string, string>();
  /** Notifier -> id of the notice that is under way. */
  const sending = new Map<string, string>();
  /** `isWritten` false: only this agent knows it, because the control store was away. */
  let last: { readonly record: AlarmRecord; readonly isWritten: boolean } | null = null;
  let revision: Revision = 0;
  /** Opened here while the control store was away, before others wrote of another one. */
  let replaced: AlarmRecord | null = null;
  let refusedSince: InstantMs | null = null;
  let cutOffSince: InstantMs | null = null;
  let settledAt: InstantMs = 0;
  let posted: { readonly at: InstantMs; readonly alerts: readonly Alert[] } = { at: 0, alerts: [] };
  let isPosting = false;

  const write = async (record: AlarmRecord, within: AbortSignal): Promise<boolean> => {
    const text = JSON.stringify(record);
    const outcome = await writeUntilKnown(runtime, recordKeys.alarm, revision, text, within);
    refusedSince = outcome.kind === "unknown" ? (refusedSince ?? clock.now()) : null;
    if (outcome.kind === "succeeded") {
      last = { record, isWritten: true };
      revision = outcome.revision;
    }
    if (outcome.kind === "conflict") {
      // A control store that was restored may be at an earlier revision.
      revision = 0;
      if (outcome.current) hear(outcome.current);
    }
    return outcome.kind === "succeeded";
  };

  const isAway = ({ isStoreLost }: StatusView): boolean =>
    isStoreLost === true || (refusedSince !== null && clock.now() - refusedSince >= refusedForMs);

  const hear = (stored: StoredRecord) => {
    if (stored.key !== recordKeys.alarm || stored.revision <= revision) return;
    revision = stored.revision;
    const record = readAlarm(stored.value);
    if (record === null)
      return log(
        "warning",
        "the record of who was told of a fault cannot be read: the next message replaces it",
      );
    if (last && !last.isWritten && last.record.closedAt === null && last.record.id !== record.id)
      replaced = last.record;
    last = { record, isWritten: true };
    // While it is being sent from here, some of its people lack it.
    for (const [name, { isDone }] of Object.entries(record.told))
      if (isDone && !sending.has(name)) broken.delete(name);
  };

  const speaks = (now: StatusView): boolean => {
    if (!isAway(now)) {
      if (cutOffSince !== null && longAwayMs < clock.now() - cutOffSince) settledAt = clock.now() + settleMs;
      cutOffSince = null;
      if (clock.now() < settledAt) return false;
      const isAlive = (name: RegionName) =>
        now.regions.some((one) => one.name === name && one.agentAlive && !one.isGone);
      const alive = plan.filter((name) => name === region || isAlive(name));
      const told = Object.values(last?.record.told ?? {});
      // SPEAKER-3.
      const failed = new Set(told.flatMap(({ isDone, failedBy = [] }) => (isDone ? [] : failedBy)));
      return (alive.find((name) => !failed.has(name)) ?? alive[0]) === region;
    }
    // SPEAKER-2.
    const heard = new Set([region]);
    for (const { from, to, lostPercent } of now.links ?? [])
      if (to === region && lostPercent < 50 && (parts.silence?.(from) ?? 0) < unheardMs) heard.add(from);
    const voters = votersOf(topology);
    const isMajority = voters.filter((name) => heard.has(name)).length >= majorityOf(voters);
    cutOffSince ??= clock.now();
    if (isMajority) return plan.find((name) => heard.has(name)) === region;
    return clock.now() - cutOffSince >= cutOffForMs;
  };

  /** Repeats until it arrives, the alarm has another message, or another agent may have taken over, unless some people have it. */
  const send = async (notifier: Notifier, notice: Notice, number: number): Promise<void> => {
    const channel = channels.get(notifier.name);
    if (channel?.kind !== "messenger" || sending.get(notifier.name) === notice.id) return;
    sending.set(notifier.name, notice.id);
    const isNewest = () => sending.get(notifier.name) === notice.id;
    const startedAt = clock.now();
    let giveUpAt = startedAt + sendWithinMs - 2_000;
    const sent = () => note(notice.alarm, (record) => markedSent(record, notifier.name, number));
    try {
      for (
        let waitMs = firstRetryMs;
        !signal.aborted && isNewest();
        waitMs = Math.min(2 * waitMs, restEveryMs)
      ) {
        const outcome = await channel.messenger.send(notice, signal);
        if (outcome.kind === "sent") {
          if (broken.delete(notifier.name)) log("info", `messages reach ${notifier.name} again`);
          return void (await sent());
        }
        if (broken.get(notifier.name) === undefined)
          log("alarm", `a message to ${notifier.name} was not delivered`, { because: outcome.because });
        broken.set(notifier.name, outcome.because);
        if (outcome.isPartly) {
          giveUpAt = startedAt + restWithinMs;
          await sent();
        }
        if (clock.now() + waitMs >= giveUpAt)
          return void (await note(notice.alarm, (record) =>
            markedFailed(record, notifier.name, number, region),
          ));
        await sleep(clock, waitMs, signal);
      }
    } finally {
      if (isNewest()) sending.delete(notifier.name);
    }
  };

  /** If the store does not take it, the message is sent again, with the same id (ALARM-2). */
  const note = async (alarm: string, change: (record: AlarmRecord) => AlarmRecord | null): Promise<void> => {
    for (let tries = 0; tries < 5 && last?.record.id === alarm; tries++) {
      const changed = change(last.record);
      if (changed === null) return;
      if (isAway(view())) {
        last = { record: changed, isWritten: false };
        return;
      }
      if (await write(changed, clock.timeout(writeTimeoutMs, signal))) return;
    }
  };

  const post = async (now: StatusView, standing: AlarmFacts["standing"]): Promise<void> => {
    if (isPosting) return;
    const at = clock.wall();
    const before = posted;
    const alerts = standing.map(
      ({ condition, since }): Alert => ({ ...alertJson(condition), since, until: null }),
    );
    const ended = posted.alerts
      .filter(({ key, until }) => until === null && !alerts.some((alert) => alert.key === key))
      .map((alert) => ({ ...alert, until: at }));
    const isChanged =
      ended.length > 0 || alerts.length !== posted.alerts.filter(({ until }) => until === null).length;
    if (!isChanged && (alerts.length === 0 || clock.now() - posted.at < postEveryMs)) return;
    posted = { at: clock.now(), alerts: [...alerts, ...ended] };
    isPosting = true;
    await Promise.all(
      alerted.map(async ({ name, urgency: least }) => {
        const channel = channels.get(name);
        if (channel?.kind !== "alerts") return;
        const wanted = posted.alerts.filter((alert) => isAtLeast(alert.urgency, least));
        if (wanted.length === 0) return;
        const context = { topology: topology.name, servedBy: now.servedBy, link: linkOf(now), at };
        const outcome = await channel.sink.post(wanted, context, signal);
        if (outcome.kind === "sent") return void broken.delete(name);
        broken.set(name, outcome.because);
        // The next round tries again.
        posted = before;
      }),
    );
    isPosting = false;
  };

  const factsOf = (now: StatusView, standing: AlarmFacts["standing"]): AlarmFacts => ({
    now: clock.wall(),
    self: region,
    standing,
    view: now,
    notifiers: messaged,
    link: linkOf(now),
    ...(links && { acknowledgeAt: (linked) => links.of(linked, now) }),
  });

  const sendAll = ({ record, due }: AlarmStep): void => {
    for (const { notifier, notice } of due)
      void send(notifier, notice, record?.told[notifier.name]?.number ?? 0);
  };

  /** Others know nothing of this alarm, so nobody else would tell its receivers that it is over. */
  const end = (alarm: AlarmRecord, now: StatusView): void => {
    const ended = Object.entries(alarm.conditions).map(([key, one]) => [key, { ...one, until: 0 }]);
    sendAll(nextAlarm({ ...alarm, conditions: Object.fromEntries(ended) }, factsOf(now, [])));
  };

  runtime.listeners.add(hear);
  runtime.every("sending notifications", 500, async () => {
    const now = view();
    if (replaced !== null && !isAway(now)) {
      end(replaced, now);
      replaced = null;
    }
    if (!speaks(now)) return;
    const wall = clock.wall();
    const standing = trail.standing().filter(({ condition, since }) => isLasting(condition, wall - since));
    // Alertmanager may be in the region that has died, and must not hold up the others.
    if (alerted.length > 0) void post(now, standing);
    const step = nextAlarm(last?.record ?? null, factsOf(now, standing));
    const record = step.record ?? (last?.isWritten === false ? last.record : null);
    if (record === null) return;
    const before = last;
    const within = clock.timeout(writeTimeoutMs, signal);
    if (now.isStoreLost || !(await write(record, within))) {
      // If a message was marked as sent meanwhile, the next look goes on from there.
      if (!isAway(now) || last !== before) return;
      last = { record, isWritten: false };
    }
    sendAll(step);
  });

  return {
    alarm: () => (last && last.record.closedAt === null ? last.record : null),
    last: () => last?.record ?? null,
    unsent: () => broken,
    async acknowledge(by, within) {
      for (let tries = 0; tries < 5; tries++) {
        if (!last || last.record.closedAt !== null) return "there is no open alert";
        if (last.record.acknowledged) return "";
        if (await write(withAcknowledgement(last.record, by, clock.wall()), within)) return "";
      }
      return "the acknowledgement could not be saved to the control store: try again";
    },
    async try(name, by, within) {
      const channel = channels.get(name);
      if (!channel) return null;
      const at = clock.wall();
      const now = view();
      const title = `${topology.name}: a test notification that ${by} asked for`;
      const alarm = `try-${at}`;
      if (channel.kind === "alerts") {
        const alert: Alert = {
          key: "test",
          urgency: "note",
          text: title,
          advice: "",
          since: at,
          until: at + 1,
        };
        const outcome = await channel.sink.post(
          [alert],
          { topology: topology.name, servedBy: now.servedBy, link: linkOf(now), at },
          within,
        );
        if (outcome.kind === "failed") return outcome.because;
        broken.delete(name);
        return "";
      }
      const kind = notifiers.find((notifier) => notifier.name === name)?.to.kind;
      // A pager opens an alert with the first, and must not keep it. People need only one.
      const isForPeople = kind === "mail" || kind === "slack";
      for (const about of isForPeople ? (["opened"] as const) : (["opened", "over"] as const)) {
        const outcome = await channel.messenger.send(
          {
            id: `${alarm}-${name}-${about}`,
            alarm,
            about,
            urgency: "note",
            title,
            lines: now.servedBy === "" ? [] : [now.servedBy],
            topology: topology.name,
            region,
            at,
            link: linkOf(now),
          },
          within,
        );
        if (outcome.kind === "failed") return outcome.because;
      }
      broken.delete(name);
      return "";
    },
  };
}

const order: readonly Urgency[] = ["note", "look", "page"];

function isAtLeast(urgency: Urgency, least: Urgency): boolean {
  return order.indexOf(urgency) >= order.indexOf(least);
}

function linkOf({ regions, region }: StatusView): string {
  const agent = regions.find(({ name }) => name === region)?.agent;
  return agent === undefined ? "" : `${agent}/console/#/now`;
}
