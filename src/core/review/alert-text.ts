/** The text of a notification: a title that fits a phone, and the lines below it. */

import { type Diagnostic, withAdvice } from "../model/diagnostic.ts";
import type { HostName } from "../model/id.ts";
import type {
  AlertCondition,
  AlertLink,
  AlertRecord,
  ManualLink,
  NotificationMessage,
  Notifier,
  Urgency,
} from "../model/notification.ts";
import { withoutColonChain } from "../model/primitives/colons.ts";
import { withoutCommand } from "../model/primitives/describe.ts";
import type { AlertView, StatusView } from "../model/status.ts";
import type { WallMs } from "../model/time.ts";
import { type Cause, causesOf } from "./causes.ts";
import { isUnmeasured } from "./changes.ts";
import { entryOf, pagesGuide, pagingCodes } from "./conditions/codes.ts";
import { conditionsOf } from "./conditions.ts";
import { primaryMoves } from "./happened.ts";
import { operatorActionText, summarizeSituation } from "./situation.ts";
import { verdictOf, withSilentPrimary } from "./verdict.ts";

export const ranks: Readonly<Record<Urgency, number>> = { page: 2, look: 1, note: 0 };

export interface AlertFacts {
  readonly now: WallMs;
  readonly self: HostName;
  /** The conditions that have lasted long enough for an alert (`isLasting`), each with its start. */
  readonly activeConditions: readonly { readonly condition: Diagnostic; readonly since: WallMs }[];
  readonly view: StatusView;
  readonly notifiers: readonly Notifier[];
  readonly link: string;
  /** Returns the links that acknowledge an alert. Without it, operators use the console. */
  readonly acknowledgeAt?: (linked: {
    readonly alarm: string;
    readonly notifier: string;
  }) => readonly AlertLink[];
}

/** `isAgain` marks a reminder (ALARM-6). */
export type DueNotification = {
  readonly about: NotificationMessage["about"];
  readonly number: number;
  readonly isAgain?: boolean;
};

/** The most urgent first. */
export function relevantTo(
  { urgency: least }: Notifier,
  conditions: readonly AlertCondition[],
): readonly AlertCondition[] {
  return conditions
    .filter(({ urgency }) => ranks[least] <= ranks[urgency])
    .toSorted((a, b) => ranks[b.urgency] - ranks[a.urgency]);
}

export function notificationOf(
  alarm: AlertRecord,
  notifier: Notifier,
  { about, number, alert, isAgain = false }: DueNotification & { readonly alert: number },
  { now, self, activeConditions: standing, view, link, acknowledgeAt }: AlertFacts,
): NotificationMessage {
  const byUrgency = Object.entries(alarm.conditions).toSorted(
    ([, a], [, b]) => ranks[b.urgency] - ranks[a.urgency],
  );
  const all = byUrgency.map(([, condition]) => condition);
  const unsure = withSilentPrimary(view);
  const served =
    unsure.length === 0
      ? view.servedBy
      : unsure
          .map(({ name, primary }) => `writes to ${name} went to ${primary?.region}, which is silent`)
          .join("; ");
  const open = byUrgency.flatMap(([key, { until }]): Diagnostic[] => {
    const found = standing.find(({ condition }) => condition.key === key);
    return until === null && found ? [found.condition] : [];
  });
  // The first line says that writes have stopped, with the reason.
  const activeConditions = open.filter(
    ({ code }) => code !== "writes-stopped" || unsure.length > 0 || served === "",
  );
  // Lost writes are included at any urgency, so that the operator learns at once what a failover has cost.
  // So is a lost control store while writes have stopped, because its advice says how to continue.
  const hasStopped = standing.some(({ condition }) => condition.code === "writes-stopped");
  const always = ["writes-lost", ...(hasStopped ? ["control-store-silent"] : [])];
  const lost = conditionsOf(view).filter(
    ({ code, key }) => always.includes(code) && !activeConditions.some((one) => one.key === key),
  );
  activeConditions.push(...lost);
  // Writes that may be lost are named again once they are known to be.
  const isLoss = (key: string) => key.startsWith("writes-lost/");
  const hasLoss = activeConditions.some(({ key }) => isLoss(key));
  const isOver = resolvedIn(view);
  const over = byUrgency.flatMap(([key, { text, until }]) =>
    until === null || !isOver(key) || (hasLoss && isLoss(key)) ? [] : [`over: ${withoutCommand(text)}`],
  );
  const worth = relevantTo(notifier, all);
  const isOpen = alarm.acknowledged === null && (about === "opened" || about === "worse");
  const acknowledge = isOpen ? (acknowledgeAt?.({ alarm: alarm.id, notifier: notifier.name }) ?? []) : [];
  const { you, now: todos } = summarizeSituation(view, () => ({ regions: [] }));
  // No condition names the choice about a loss or a cold start, nor the decision that will be needed when the lease of a silent primary has ended.
  const deciding = [
    ...unsure,
    ...view.dataStores.filter(({ asks }) => asks?.kind === "loss" || asks?.awaits.length),
  ];
  const decisions = todos.filter(({ key }) => deciding.some(({ name }) => key === `writes-stopped/${name}`));
  const entries = entriesOf(causesOf([...open, ...lost]));
  const manual = entries.flatMap((entry) => manualLink(link, entry) ?? []);
  return {
    id: `${alarm.id}-${notifier.name}-${number}`,
    alarm: alarm.id,
    about,
    urgency: (worth.find(({ until }) => until === null) ?? worth[0])?.urgency ?? "note",
    title: withoutColonChain(titleOf(alarm, isAgain ? "again" : about, worth, view)),
    lines: [
      decisions.length === 0 ? served : withoutLoss(served),
      ...primaryMoves(view),
      activeConditions.length === 0 ? "" : operatorActionText(view, you),
      ...shortList(decisions.map(withAdvice)),
      ...shortList(causesOf(activeConditions).map(lineOf)),
      ...shortList(over),
      entries.length === 0 ? "" : `What to do: ${pagesGuide}#${entries.join(", #")}`,
    ]
      .filter((line) => line !== "")
      .map(withoutColonChain),
    topology: view.topology,
    region: self,
    at: now,
    link,
    ...(manual.length > 0 && { manual }),
    ...(acknowledge.length > 0 && { acknowledge }),
    ...(alert > 1 && { alert }),
    ...(about === "worse" && verdictOf(view, conditionsOf(view)).served === "yes" && { isServed: true }),
  };
}

/** The entry for a code in the manual that is served beside a console. Null if either is unknown. */
export function manualLink(consoleLink: string, code: string): ManualLink | null {
  const entry = entryOf(code);
  const consoleAt = consoleLink.lastIndexOf("/console/");
  if (consoleAt < 0 || !pagingCodes.includes(entry)) return null;
  return { entry, url: `${consoleLink.slice(0, consoleAt)}/manual/guide/pages.html#${entry}` };
}

function entriesOf(causes: readonly Cause[]): readonly string[] {
  const codes = causes.flatMap(({ code, severity }) =>
    severity === "error" && pagingCodes.includes(entryOf(code)) ? entryOf(code) : [],
  );
  return [...new Set(codes)];
}

/** A lost region has dozens of effects, which are only counted. */
function lineOf({ effects: [first, ...others], ...cause }: Cause): string {
  const line = withAdvice(cause);
  if (first === undefined) return line;
  if (cause.code === "region-hurt") return `${line}: ${first.text}, and ${others.length} more`;
  const rest =
    others.length === 0
      ? "1 more problem results from it"
      : `${1 + others.length} more problems result from it`;
  return `${line} (${rest})`;
}

const linesMax = 10;

function shortList(lines: readonly string[]): readonly string[] {
  if (lines.length <= linesMax) return lines;
  return [...lines.slice(0, linesMax - 1), `${lines.length - linesMax + 1} more: see the console`];
}

/** Returns the most urgent active condition, or the most urgent of all once they are resolved. */
export function mostUrgentCondition({
  conditions,
}: Pick<AlertRecord, "conditions">): AlertCondition | undefined {
  const all = Object.values(conditions).toSorted((a, b) => ranks[b.urgency] - ranks[a.urgency]);
  return all.find(({ until }) => until === null) ?? all[0];
}

/** Summarizes the alert for the status. If all conditions are resolved, it names the last, which starts the quiet period. */
export function alertSummaryOf(
  alert: AlertRecord,
): Pick<AlertView, "text" | "since" | "isPast" | "lapsedBy"> {
  const head = mostUrgentCondition(alert);
  const [last] = Object.values(alert.conditions).toSorted((a, b) => (b.until ?? 0) - (a.until ?? 0));
  const isLater = head?.until != null && head.until < (last?.until ?? 0);
  const {
    text = "alarm",
    latest = text,
    since = alert.openedAt,
    until = null,
  } = (isLater ? last : head) ?? {};
  return {
    text: latest,
    since: until ?? since,
    isPast: until !== null,
    ...(alert.lapsed && { lapsedBy: alert.lapsed.by }),
  };
}

/** All effects of one fault have begun within this time. */
const togetherMs = 30_000;

/** The title of an incident. If several regions were silent, it names them all. */
export function headlineOf(alert: Pick<AlertRecord, "conditions" | "openedAt">): string {
  const head = mostUrgentCondition(alert);
  const silences = Object.entries(alert.conditions)
    .flatMap(([key, one]) => (key.startsWith("region-silent/") ? [one] : []))
    .toSorted((a, b) => a.since - b.since);
  const headline = head === undefined ? [] : silences.includes(head) ? silences : [head];
  const text = headline.map((one) => one.text).join("; then ") || "alarm";
  return alert.openedAt + togetherMs < (headline[0]?.since ?? 0) ? `after other problems: ${text}` : text;
}

/**
 * Whether a condition that has ended in the record is over by this view too. One that is back joins the record only when it has lasted,
 * and without the control store an agent does not see it.
 */
export function resolvedIn(view: StatusView): (key: string) => boolean {
  const back = new Set(conditionsOf(view).map(({ key }) => key));
  return (key) => !view.isStoreLost && !back.has(key) && !isUnmeasured(view, key);
}

/** Returns one line, of which a phone shows the start. `worth` has the conditions that are urgent enough for the receiver. */
function titleOf(
  alert: AlertRecord,
  about: NotificationMessage["about"] | "again",
  worth: readonly AlertCondition[],
  view: StatusView,
): string {
  const active = worth.filter(({ until }) => until === null);
  const first = shortened((active[0] ?? worth[0])?.text ?? "all is well");
  const latest = active[0]?.latest === undefined ? first : shortened(active[0].latest);
  const more = active.length > 1 ? ` (and ${active.length - 1} more)` : "";
  const joined = ({ joinedAt, since }: AlertCondition) => joinedAt ?? since;
  switch (about) {
    case "opened":
      return `${view.topology}: ${first}${more}${describeUserImpact(view, first)}`;
    case "again":
      return `${view.topology}: not acknowledged: ${latest}${more}${describeUserImpact(view, latest)}`;
    case "worse": {
      const [newest] = active.toSorted((a, b) => joined(b) - joined(a));
      const was = newest ? shortened(newest.text) : first;
      // PagerDuty knows an alert by the first text of a condition.
      const worst = newest?.latest === undefined ? was : `${shortened(newest.latest)} (before: ${was})`;
      const { served, text } = verdictOf(view, conditionsOf(view));
      // Service has been restored meanwhile.
      if (served === "yes") return `${view.topology}: ${lowered(text)}: ${worst}${more}`;
      return `${view.topology} is worse: ${worst}${more}${describeUserImpact(view, worst)}`;
    }
    case "acknowledged":
      return `${view.topology}: acknowledged by ${alert.acknowledged?.by ?? "somebody"}: ${latest}`;
    case "over": {
      const hasUserImpact = verdictOf(view, conditionsOf(view)).tone === "bad";
      return `${view.topology}: over: ${shortened(withoutCommand(worth[0]?.text ?? first))}${hasUserImpact ? describeUserImpact(view, "") : ""}`;
    }
    default:
      return about satisfies never;
  }
}

/** Describes the current impact on users, unless `headline` already does. */
function describeUserImpact(view: StatusView, headline: string): string {
  const lower = lowered(verdictOf(view, conditionsOf(view)).text);
  return headline.startsWith(lower) ? "" : `; ${lower}`;
}

function lowered(text: string): string {
  return text.replace(/^[A-Z](?![A-Z])/, (letter) => letter.toLowerCase());
}

const textMax = 160;

/** Removes the command that accepts a loss, because a title is too short for the safe alternative. */
function withoutLoss(text: string): string {
  return text.endsWith("--allow-data-loss") ? withoutCommand(text) : text;
}

function shortened(whole: string): string {
  const text = withoutLoss(whole);
  return text.length <= textMax ? text : `${text.slice(0, textMax - 1)}\u2026`;
}
