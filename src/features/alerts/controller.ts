/** Maintains the alert record, in memory while the control store is down, and sends due notifications if this agent is the sender. */
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { HostName, NotifierName, Revision } from "../../core/model/id.ts";
import type { Acknowledgement, AlertRecord } from "../../core/model/notification.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import {
  decisionCovers,
  hasLastedLongEnough,
  nextAlertStep,
  withAcknowledgement,
} from "../../core/review/alert.ts";
import type { AlertFacts } from "../../core/review/alert-text.ts";
import { isSilenced } from "../../core/review/silences.ts";
import type { OpenChannel } from "../../ports/messenger.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { type Contact, expired, isSender, nextContact } from "./decisions.ts";
import { createDelivery } from "./effects.ts";
import type { AlertLinks } from "./links.ts";
import { consoleLink } from "./links.ts";
import { readAlertRecord } from "./record.ts";
import { type Silences, watchSilences } from "./silences.ts";

export interface Alerting {
  readonly silences: Silences;
  /** The open alert, or null. */
  alarm(): AlertRecord | null;
  /** The latest alert, open or closed. */
  last(): AlertRecord | null;
  /** The problems that have lasted long enough for an alert, and are not silenced. Empty while this agent may be the one that is cut off. */
  firing(): readonly Diagnostic[];
  /** Notifiers that cannot be reached -> why. */
  unsent(): ReadonlyMap<string, string>;
  /** Resolves with an error message, or with an empty string once the acknowledgement is stored. */
  acknowledge(by: string, signal: AbortSignal): Promise<string>;
  /** Acknowledges the alert about the failover that an operator has just decided on, also if it has yet to open (ALARM-10). */
  acknowledgeDecision(by: string): void;
  /** Sends a test notification. Resolves with an error message, an empty string on success, or null for an unknown receiver. */
  try(name: string, by: string, signal: AbortSignal): Promise<string | null>;
}

export interface AlertParts {
  /** The channel of each receiver. Without it, no notification is sent. */
  readonly channels?: ReadonlyMap<NotifierName, OpenChannel>;
  /** Creates the links with which receivers acknowledge an alert. */
  readonly alertLinks?: AlertLinks;
  /** Returns the time since a region's last beacon, or null if unknown. */
  readonly silence?: (host: HostName) => SpanMs | null;
}

interface Options {
  readonly topology: Topology;
  readonly region: HostName;
  readonly parts: AlertParts;
  readonly recentHistory: { activeConditions(): AlertFacts["activeConditions"] };
  readonly view: () => StatusView;
}

const writeTimeoutMs = 1_500;
/** A control store that responds but refuses writes, such as a full one, counts as down after this time. */
const refusedForMs = 5_000;

export function startAlerts(
  runtime: Runtime,
  { topology, region, parts, recentHistory, view }: Options,
): Alerting {
  const { clock, log, signal } = runtime;
  const links = parts.alertLinks;
  const channels = parts.channels ?? new Map<string, OpenChannel>();
  const notifiers = topology.notifiers ?? [];
  const messaged = notifiers.filter(({ name }) => channels.get(name)?.kind === "messenger");
  /** `isWritten` false: only this agent knows it, because the control store was away. */
  let last: { readonly record: AlertRecord; readonly isWritten: boolean } | null = null;
  let revision: Revision = 0;
  /** An alert that this agent opened without the control store, and that another agent's alert has replaced. */
  let replaced: AlertRecord | null = null;
  let refusedSince: InstantMs | null = null;
  let contact: Contact = { lostAt: null, settledAt: 0 };
  let firing: readonly Diagnostic[] = [];
  /** A decision that has not acknowledged an alert yet. `seen` is the ID of the alert that was open then. */
  let decision: (Acknowledgement & { readonly seen: string | undefined }) | null = null;
  const alarm = () => (last && last.record.closedAt === null ? last.record : null);

  const write = async (record: AlertRecord, within: AbortSignal): Promise<boolean> => {
    const text = JSON.stringify(record);
    const outcome = await writeUntilKnown(runtime, recordKeys.alarm, revision, text, within);
    refusedSince = outcome.kind === "unknown" ? (refusedSince ?? clock.now()) : null;
    // The watch may have delivered a later record before this response.
    if (outcome.kind === "succeeded" && revision <= outcome.revision) {
      last = { record, isWritten: true };
      revision = outcome.revision;
    }
    if (outcome.kind === "conflict") {
      // A control store that was restored may be at an earlier revision.
      revision = 0;
      if (outcome.current) onRecord(outcome.current);
    }
    return outcome.kind === "succeeded";
  };

  const isAway = ({ isStoreLost }: StatusView): boolean =>
    isStoreLost === true || (refusedSince !== null && clock.now() - refusedSince >= refusedForMs);

  const onRecord = (stored: StoredRecord) => {
    if (stored.key !== recordKeys.alarm || stored.revision <= revision) return;
    revision = stored.revision;
    const record = readAlertRecord(stored.value);
    if (record === null)
      return log(
        "warning",
        "the record of sent notifications cannot be read: the next notification replaces it",
      );
    if (last && !last.isWritten && last.record.closedAt === null && last.record.id !== record.id)
      replaced = last.record;
    last = { record, isWritten: true };
    delivery.receive(record);
  };

  /** If the write fails, the notification is resent with the same ID (ALARM-2). */
  const note = async (alert: string, change: (record: AlertRecord) => AlertRecord | null): Promise<void> => {
    for (let tries = 0; tries < 5 && last?.record.id === alert; tries++) {
      const changed = change(last.record);
      if (changed === null) return;
      if (isAway(view())) {
        last = { record: changed, isWritten: false };
        return;
      }
      if (await write(changed, clock.timeout(writeTimeoutMs, signal))) return;
    }
  };

  const acknowledge: Alerting["acknowledge"] = async (by, within) => {
    for (let tries = 0; tries < 5; tries++) {
      const open = alarm();
      if (!open) return "there is no open alert";
      if (open.acknowledged) return "";
      if (await write(withAcknowledgement(open, by, clock.wall()), within)) return "";
    }
    return "the acknowledgement could not be saved to the control store: try again";
  };

  const applyDecision = async () => {
    const [open, pending] = [alarm(), decision];
    if (!open || !pending || !decisionCovers(open, pending, clock.wall())) return;
    const failure = await acknowledge(pending.by, clock.timeout(writeTimeoutMs, signal));
    if (failure === "" && decision === pending) decision = null;
  };

  const delivery = createDelivery(runtime, topology, region, channels, note);

  const factsOf = (now: StatusView, active: AlertFacts["activeConditions"]): AlertFacts => ({
    now: clock.wall(),
    self: region,
    activeConditions: active,
    view: now,
    notifiers: messaged,
    link: consoleLink(now),
    ...(links && { acknowledgeAt: (linked) => links.of(linked, now) }),
  });

  runtime.listeners.add(onRecord);
  runtime.every("sending notifications", 500, async () => {
    if (decision) await applyDecision();
    const now = view();
    if (replaced !== null && !isAway(now)) {
      // Other agents know nothing of this alert, so they would not tell its receivers that it is over.
      delivery.sendAll(nextAlertStep(expired(replaced), factsOf(now, [])));
      replaced = null;
    }
    contact = nextContact(contact, isAway(now), clock.now());
    const silenceMs = (other: HostName) => parts.silence?.(other) ?? 0;
    const facts = { ...contact, topology, view: now, alarm: last?.record, now: clock.now(), silenceMs };
    const isSending = isSender(region, facts);
    const wall = clock.wall();
    const active = recentHistory
      .activeConditions()
      .filter(
        ({ condition, since }) => hasLastedLongEnough(condition, wall - since) && !isSilenced(now, condition),
      );
    const isInformed = isSending || (contact.lostAt === null && contact.settledAt <= facts.now);
    firing = isInformed ? active.map(({ condition }) => condition) : [];
    if (!isSending) return;
    // Alertmanager may be in the region that has died, and must not hold up the others.
    void delivery.post(now, active);
    const step = nextAlertStep(last?.record ?? null, factsOf(now, active));
    const record = step.record ?? (last?.isWritten === false ? last.record : null);
    if (record === null) return;
    const before = last;
    const within = clock.timeout(writeTimeoutMs, signal);
    if (now.isStoreLost || !(await write(record, within))) {
      // If a notification was marked as sent meanwhile, the next round continues from that record.
      if (!isAway(now) || last !== before) return;
      last = { record, isWritten: false };
    }
    delivery.sendAll(step);
  });

  return {
    silences: watchSilences(runtime, topology),
    alarm,
    last: () => last?.record ?? null,
    firing: () => firing,
    unsent: () => delivery.broken,
    acknowledge,
    acknowledgeDecision(by) {
      decision = { by, at: clock.wall(), seen: alarm()?.id };
    },
    try: (name, by, within) => delivery.test(name, by, view(), within),
  };
}
