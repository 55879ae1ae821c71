/** Merges the evidence of all regions into one review, as data for the console and as Markdown. */

import type { HostName } from "../model/id.ts";
import type { Acknowledgement, AlertRecord } from "../model/notification.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { markdownText } from "../model/primitives/markdown-text.ts";
import type { RequestRecord } from "../model/record.ts";
import { errorsIn, type Impact, recentMs, totalIn } from "../model/review/outcomes.ts";
import {
  completionText,
  type EvidenceRecord,
  missingEvidenceText,
  type RequestCounts,
  type ReviewRole,
  type ReviewView,
} from "../model/review/review.ts";
import type { Run } from "../model/run.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { acknowledgementsOf, firstConditionAt, timesOf } from "./alert.ts";
import { headlineOf } from "./alert-text.ts";
import { groupChanges } from "./causes.ts";
import type { Entries } from "./entries.ts";
import { mostComplete } from "./impacts.ts";
import { type IncidentRecord, significantSteps, stepText, titleOf } from "./incident.ts";
import type { Period } from "./outcomes/ledger.ts";
import { summaryOf } from "./summary.ts";
import { budgetUsed, impactMsOf } from "./trends.ts";

/** Clocks of hosts differ a little, and agents look once a second. */
const sameWithinMs = 5_000;
/** Each region files its evidence within this time after an alert closes. */
const filedWithinMs = 20_000;
/** A plan for a lost region that starts within this time after a failover is part of the response. */
const answeredWithinMs = 900_000;

export interface ReviewFacts {
  readonly id: string;
  /** What the regions have filed. */
  readonly evidence: readonly EvidenceRecord[];
  /** This agent's observations, until a region files its own. They fill the timeline, but no figure depends on them. */
  readonly unfiled?: EvidenceRecord | undefined;
  /** The measurement that the agents share. */
  readonly impact?: Impact | undefined;
  /** Changes of primary during the alert, or the one that is reviewed. */
  readonly incidents: readonly IncidentRecord[];
  /** All operators' requests, if known. */
  readonly requests?: readonly RequestRecord[];
  /** The plans that ran, if known. */
  readonly runs?: readonly Run[];
  /** Of all services. */
  readonly availabilities?: readonly number[];
  /** Reads this agent's own measurements, for an incident whose impact no region has stored. */
  readonly measure?: (period: Period) => Impact | null;
  readonly record: Entries | null;
  readonly regions: readonly HostName[];
  readonly now: WallMs;
}

/** Returns null if no incident has this ID. */
export function reviewOf(facts: ReviewFacts): ReviewView | null {
  const { id, evidence, unfiled, record, regions, now } = facts;
  const alert = (evidence[0] ?? unfiled)?.alarm;
  // The first primary of a new data store is not an incident.
  const incidents = facts.incidents
    .filter((one) => one.kind !== "bootstrap" || one.id === id)
    .toSorted((a, b) => a.impactAt - b.impactAt);
  const [first] = incidents;
  if (!alert && !first) return null;
  const beganAt = Math.min(
    ...incidents.map(({ impactAt }) => impactAt),
    alert ? firstConditionAt(alert) : Number.POSITIVE_INFINITY,
  );
  const ends = incidents.map(({ impactAt, chronicle }) => impactAt + (chronicle.t8Mitigated ?? 0));
  const impactMs = impactMsOf(alert, incidents, now);
  const withoutWrites = stopsOf(alert, incidents, now);
  const counted = evidence.flatMap(({ requests }) => requests ?? []);
  const reporting = new Set(evidence.map(({ region }) => region));
  const isFiled = typeof alert?.closedAt === "number" && now - alert.closedAt >= filedWithinMs;
  const resolvedAt = alert ? endOf(alert) : beganAt;
  const seen = observationsIn(unfiled ? [...evidence, unfiled] : evidence);
  // A condition that was too brief to join the alert may be resolved after the alert's last one.
  const related = observationsIn(evidence).filter(
    ({ since = 0 }) => beganAt - sameWithinMs < since && since <= (resolvedAt ?? 0),
  );
  // An alert also includes the changes of primary in its quiet period.
  const endedAt = resolvedAt === null ? null : Math.max(resolvedAt, ...ends, ...related.map(({ at }) => at));
  const until = endedAt ?? now;
  const operatorRequests = (facts.requests ?? []).filter(
    ({ id, at }) => (beganAt <= at && at <= until) || incidents.some(({ request }) => request === id),
  );
  // An evacuation may start before the region fails, and finishes only after users have been served for a while.
  const runs = (facts.runs ?? []).filter(
    (run) =>
      run.at <= until + (first && run.now === "unplanned" ? answeredWithinMs : 0) &&
      beganAt <= (run.ended?.at ?? now),
  );
  const [acknowledged] = alert ? acknowledgementsOf(alert) : [];
  const impact =
    mostComplete([...evidence.map((one) => one.impact), facts.impact]) ??
    facts.measure?.({ from: beganAt, to: until + recentMs }) ??
    null;
  const responses = counted.length === 0 ? null : counted.reduce(sum);
  const impactFigures = {
    acknowledgedAfterMs: acknowledged ? acknowledged.at - beganAt : null,
    withoutWritesMs: withoutWrites.length === 0 ? null : Math.max(...withoutWrites),
    requests: impact
      ? {
          answered: totalIn(impact.http),
          failed: errorsIn(impact.http),
          held: responses?.held ?? 0,
          late: impact.http.slow,
        }
      : responses,
  };
  return {
    id,
    title: alert ? headlineOf(alert) : first ? titleOf(first) : id,
    summary: summaryOf({
      ...impactFigures,
      incidents,
      operatorRequests,
      runs,
      impact,
      stops: withoutWrites.length,
      alarm: alert ?? null,
      impactMs,
      budget: budgetUsed(impactMs, facts.availabilities ?? []),
    }),
    beganAt,
    endedAt,
    ...impactFigures,
    acknowledgedBy: acknowledged?.by ?? "",
    timeline: [
      ...groupChanges(seen).map(({ at, text, kind, seenBy }) => ({ at, text, kind, seenBy })),
      ...incidents.flatMap(stepLines),
      ...operatorRequests.map(requestLine),
      ...(alert ? acknowledgementsOf(alert) : []).map(acknowledgedLine),
      ...(record?.roles ?? []).map(roleLine),
      ...runs.flatMap(runLines),
    ].sort((a, b) => a.at - b.at),
    silent: isFiled ? regions.filter((host) => !reporting.has(host)) : [],
    notes: record?.notes ?? [],
    actions: record?.actions ?? [],
    roles: rolesNow(record?.roles ?? []),
  };
}

/** How long writes stopped, each time. They may come back without a change of primary, or not yet; a change is measured more exactly. */
function stopsOf(
  alert: AlertRecord | undefined,
  incidents: readonly IncidentRecord[],
  now: WallMs,
): readonly SpanMs[] {
  const times = incidents.flatMap(({ impactAt, chronicle: { t5Writable } }) =>
    t5Writable === null ? [] : [[impactAt, impactAt + t5Writable] as const],
  );
  const seen = Object.entries(alert?.conditions ?? {})
    .flatMap(([key, one]) => (/^writes-(stopped|held)\//.test(key) ? timesOf(one, now) : []))
    .toSorted((a, b) => b[1] - b[0] - (a[1] - a[0]));
  for (const [from, to] of seen)
    if (!times.some(([began, ended]) => from < ended + sameWithinMs && began < to + sameWithinMs))
      times.push([from, to]);
  return times.map(([from, to]) => to - from);
}

/** A role belongs to the user who was assigned it last. */
function rolesNow(roles: readonly ReviewRole[]): readonly ReviewRole[] {
  return [...new Map(roles.map((one) => [one.role.toLowerCase(), one])).values()];
}

/** When the last condition was resolved. The alert closes only after its quiet period. */
function endOf({ closedAt, conditions }: AlertRecord): WallMs | null {
  const ends = Object.values(conditions).map(({ until }) => until ?? closedAt ?? Number.NaN);
  if (ends.length === 0 || ends.some(Number.isNaN)) return closedAt;
  return Math.min(closedAt ?? Number.POSITIVE_INFINITY, Math.max(...ends));
}

function sum(a: RequestCounts, b: RequestCounts): RequestCounts {
  return {
    answered: a.answered + b.answered,
    failed: a.failed + b.failed,
    held: a.held + b.held,
    late: (a.late ?? 0) + (b.late ?? 0),
  };
}

type Line = ReviewView["timeline"][number];

const orders: Readonly<Record<RequestRecord["kind"], string>> = {
  approve: "approved the failover of",
  "allow-data-loss": "accepted the loss of writes for a failover of",
  switchover: "requested a switchover of",
  failback: "requested a failback of",
  restart: "requested a restart of",
  reseed: "requested a reseed of",
  restore: "requested a restore of",
  unknown: "requested an action on",
};

function requestLine({ at, by, kind, dataStore, why, status }: RequestRecord): Line {
  const end = status === "refused" ? " (it was refused)" : status === "failed" ? " (it failed)" : "";
  const text = `${by} ${orders[kind]} ${dataStore ?? "all data stores"}${why && `: ${why}`}${end}`;
  return { at, text, kind: "happened", seenBy: [] };
}

function runLines({ plan, by, why, at, answers, ended }: Run): readonly Line[] {
  const line = (when: WallMs, text: string): Line => ({ at: when, text, kind: "happened", seenBy: [] });
  return [
    line(at, `${by} started the plan ${plan}${why && `: ${why}`}`),
    ...answers.map((one) =>
      line(
        one.at,
        `${one.by} answered ${one.answer}${one.step && ` to ${one.step}`} of the plan ${plan}${one.why && `: ${one.why}`}`,
      ),
    ),
    ...(ended ? [line(ended.at, `the plan ${plan} finished: ${ended.because}`)] : []),
  ];
}

function acknowledgedLine({ at, by }: Acknowledgement): Line {
  return { at, text: `${by} acknowledged the alert`, kind: "happened", seenBy: [] };
}

function roleLine({ at, by, role, person }: ReviewRole): Line {
  const text = by === person ? `${by} took the role ${role}` : `${by} gave ${person} the role ${role}`;
  return { at, text, kind: "happened", seenBy: [] };
}

interface Observation extends Line {
  readonly key: string;
  readonly seenBy: string[];
  /** For a resolved condition: when it began, if known. */
  readonly since?: WallMs;
}

/** Merges the events that several regions observed at the same time. */
function observationsIn(evidence: readonly EvidenceRecord[]): readonly Observation[] {
  const lines: Observation[] = [];
  const seen = evidence.flatMap(({ region, changes }) => changes.map((change) => ({ ...change, region })));
  // An agent's history can miss a brief condition, or one from before a crash. The alert record has both.
  const isSeen = (key: string, kind: string, by = Number.POSITIVE_INFINITY) =>
    seen.some((one) => one.key === key && one.kind === kind && one.at < by);
  const unseen = Object.entries(evidence[0]?.alarm.conditions ?? {}).flatMap(([key, one]) =>
    (isSeen(key, "began", one.since + sameWithinMs) ? [] : timesOf(one, Number.POSITIVE_INFINITY))
      .flatMap(([from, to]) => [{ at: from, kind: "began" } as const, { at: to, kind: "ended" } as const])
      .filter(({ at, kind }) => Number.isFinite(at) && (kind === "began" || !isSeen(key, kind)))
      .map((change) => ({ ...change, key, text: one.text, region: "" })),
  );
  const changes = [...seen, ...unseen];
  for (const { at, key, kind, text, region } of changes.sort((a, b) => a.at - b.at)) {
    const known = lines.findLast(
      (line) => line.key === key && line.kind === kind && at - line.at < sameWithinMs,
    );
    // The words of a condition change while it stands. A reader looks for those that it began with.
    const startLine = kind === "ended" ? lines.findLast((line) => line.key === key) : undefined;
    const from = startLine?.kind === "began" && { text: startLine.text, since: startLine.at };
    if (known === undefined)
      lines.push({ at, text, kind, key, seenBy: region === "" ? [] : [region], ...from });
    else if (region !== "" && !known.seenBy.includes(region)) known.seenBy.push(region);
  }
  return lines;
}

function stepLines({ impactAt, steps, writtenBy, dataStore }: IncidentRecord): readonly Line[] {
  return significantSteps(steps).map((step) => ({
    at: impactAt + step.at,
    text: `${dataStore}: ${stepText(step)}${step.because && ` (${step.because})`}`,
    kind: "happened",
    seenBy: [writtenBy],
  }));
}

/** Only alerts are acknowledged. A change of primary has a review of its own only if it raised no alert. */
export function unacknowledgedText(review: Pick<ReviewView, "id">): string {
  return isAlert(review) ? "never" : "not applicable";
}

const isAlert = ({ id }: Pick<ReviewView, "id">) => id.startsWith("alarm-");

/** `iso`: the text of an instant. */
export function reviewMarkdown(review: ReviewView, iso: (at: WallMs) => string): string {
  const { title, summary = [], beganAt, endedAt, requests, withoutWritesMs } = review;
  const { silent, notes, actions, timeline, roles = [] } = review;
  const span = (ms: number | null) => (ms === null ? "not known" : describeSpan(Math.round(ms)));
  const acknowledged = review.acknowledgedBy
    ? `after ${span(review.acknowledgedAfterMs)} by ${review.acknowledgedBy}`
    : "never";
  const facts = [
    ["Began", iso(beganAt)],
    ["Lasted", endedAt === null ? "it is still open" : span(endedAt - beganAt)],
    ...(isAlert(review) || review.acknowledgedBy ? [["Alert acknowledged", acknowledged]] : []),
    ...roles.map(({ role, person }) => [`Role: ${role}`, person]),
    ["Without writes", withoutWritesMs === null ? "never" : `about ${span(withoutWritesMs)} at the longest`],
    [
      "HTTP requests",
      requests
        ? `${requests.answered}: ${requests.failed} failed${requests.held ? `, ${requests.held} held` : ""}`
        : "not counted",
    ],
  ];
  const section = (name: string, lines: readonly string[], none: string) => [
    `## ${name}`,
    "",
    ...(lines.length === 0 ? [none] : lines),
    "",
  ];
  return [
    `# ${markdownText(title.slice(0, 1).toUpperCase() + title.slice(1))}`,
    "",
    ...(summary.length === 0 ? [] : [summary.map(markdownText).join(" "), ""]),
    "| | |",
    "|---|---|",
    ...facts.map(([name = "", value = ""]) => `| ${markdownText(name)} | ${markdownText(value)} |`),
    "",
    ...section(
      "What happened",
      timeline.map(
        ({ at, text, kind, seenBy }) =>
          `- ${iso(at)} ${kind === "ended" ? "over: " : ""}${markdownText(text)}${seenBy.length > 0 ? ` _(${seenBy.map(markdownText).join(", ")})_` : ""}`,
      ),
      "No region has recorded any events.",
    ),
    ...(silent.length > 0 ? [missingEvidenceText(silent.map(markdownText)), ""] : []),
    ...section("Cause", [], "What was the root cause? Holdfast records only what happened."),
    ...section(
      "Notes",
      notes.map(({ at, by, text }) => `- ${iso(at)} ${markdownText(by)}: ${markdownText(text)}`),
      "None yet. What surprised you? What helped?",
    ),
    ...section(
      "Actions",
      actions.map(({ text, owner, due, by, done }) => {
        const what = `- [${done ? "x" : " "}] ${markdownText(text)} (${markdownText(owner)}${due && `, until ${markdownText(due)}`}; added by ${markdownText(by)})`;
        return done ? `${what}: ${markdownText(completionText(done))}, says ${markdownText(done.by)}` : what;
      }),
      "None yet. What would have shortened or prevented this incident?",
    ),
  ].join("\n");
}
