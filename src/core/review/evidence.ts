/**
 * Converts the control store's finished records into one evidence format for auditors.
 *
 * - PROOF-OF-1. A finished record is copied unchanged into the audit log, so that it cannot be altered or
 *   omitted later.
 */

import type { AuditDraft, AuditEntry } from "../model/access/audit.ts";
import type { RestoreTestResult } from "../model/archive.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { type RequestRecord, splitKey } from "../model/record.ts";
import { type DrillObjective, type DrillRecord, isSimulated } from "../model/review/drill.ts";
import type { EvidenceRecord, ReviewAction, ReviewRecord } from "../model/review/review.ts";
import type { Run } from "../model/run.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { outcomeText } from "./failures.ts";
import type { IncidentRecord } from "./incident.ts";
import { reviewOf } from "./review.ts";
import { changesDuring } from "./trends.ts";

/** The action of audit entries that preserve a record. Their `why` is the record's key. */
export const keepsEvidence = "keep evidence";

export interface EvidenceItem {
  readonly id: string;
  readonly kind: "incident" | "switchover" | "drill" | "plan" | "restore";
  /** Set only for drills: whether it ran in a demo or lab. */
  readonly isSimulated?: boolean;
  readonly at: WallMs;
  readonly lastedMs: SpanMs | null;
  readonly scenario: string;
  readonly reason: string;
  /** Data stores, members and regions. */
  readonly scope: readonly string[];
  readonly outcome: string;
  /** What was planned, and what was measured. */
  readonly objectives: readonly DrillObjective[];
  /** "ada: lead", "ben: approve orders-db" */
  readonly people: readonly string[];
  readonly steps: readonly { readonly at: WallMs; readonly text: string }[];
  readonly findings: readonly ReviewAction[];
  /** Versions of Holdfast and of the topology at that time. */
  readonly versions: string;
  /** The numbers of the audit entries that contain its records. */
  readonly entries: readonly number[];
}

/** Converts a record for the audit log. Returns null if it is unfinished, or not evidence. */
export function evidenceIn(key: string, value: string): Pick<AuditDraft, "why" | "evidence"> | null {
  const keep = (why: string, record: string) => ({ why, evidence: { record } });
  switch (splitKey(key)[0]) {
    case "drill":
    case "evidence":
    case "review":
      return keep(key, value);
    case "incident":
      return (read<IncidentRecord>(value)?.status ?? "running") === "running" ? null : keep(key, value);
    case "run": {
      const run = read<Run>(value);
      if (!run?.ended) return null;
      // The steps' HTTP requests may contain credentials, which auditors must not see.
      const redacted = { ...run, steps: undefined, keyId: undefined, signature: undefined };
      // A run may reuse an ID after all earlier runs were pruned.
      return keep(`${key}/${run.at}`, JSON.stringify(redacted));
    }
    case "request": {
      const { kind, status = "pending" } = read<RequestRecord>(value) ?? {};
      return kind === "restore" && (status === "succeeded" || status === "failed") ? keep(key, value) : null;
    }
    case "archive": {
      const proof = read<{ readonly proof?: RestoreTestResult }>(value)?.proof;
      return proof ? keep(`${key}/${proof.at}`, JSON.stringify(proof)) : null;
    }
    default:
      return null;
  }
}

/** Marks the copy of a record that is no evidence. */
const retiredPrefix = "retired/";

/** PAST-4 */
const unknown = "unknown";

/** Converts a record that is about to leave the control store (PAST-2). */
export function copyOf(key: string, value: string): Pick<AuditDraft, "why" | "evidence"> {
  const retired = splitKey(key)[0] === "request" ? `${retiredPrefix}${key}` : key;
  const { why, evidence } = evidenceIn(key, value) ?? { why: retired, evidence: { record: value } };
  return { why, evidence: { ...evidence, version: unknown, topology: unknown } };
}

/** Returns the record that an audit entry preserves, or null. */
export function keptIn({
  act,
  why,
  evidence,
}: AuditDraft): { readonly key: string; readonly value: string } | null {
  if (act !== keepsEvidence || typeof evidence?.record !== "string") return null;
  return {
    key: why.startsWith(retiredPrefix) ? why.slice(retiredPrefix.length) : why,
    value: evidence.record,
  };
}

function read<T>(text: string): T | null {
  try {
    return JSON.parse(text) as T;
  } catch {
    return null;
  }
}

interface Kept<T> {
  readonly key: string;
  readonly record: T;
  readonly entry: AuditEntry;
}

/** Returns the items that began in [`from`, `until`), oldest first. */
export function evidenceOf(
  entries: readonly AuditEntry[],
  { from, until }: { readonly from: WallMs; readonly until: WallMs },
): readonly EvidenceItem[] {
  const newest = new Map<string, Kept<unknown>>();
  for (const entry of entries) {
    const record = entry.act === keepsEvidence ? read(String(entry.evidence.record)) : null;
    // PAST-4. Of equal copies, the first is closest to the event.
    const isRepeated = newest.get(entry.why)?.entry.evidence.record === entry.evidence.record;
    if (record !== null && !isRepeated) newest.set(entry.why, { key: entry.why, record, entry });
  }
  const byKind = Map.groupBy([...newest.values()], ({ key }) => splitKey(key)[0]);
  const of = <T>(kind: string) => (byKind.get(kind) ?? []) as readonly Kept<T>[];
  const acts = entries.filter(({ how, outcome }) => how !== "rule" && outcome === "done");
  const incidents = of<IncidentRecord>("incident").filter(({ record }) => record.kind !== "bootstrap");
  const changes = incidents.map(({ record }) => record);
  const alerts = [...Map.groupBy(of<EvidenceRecord>("evidence"), ({ record }) => record.alarm.id)].map(
    ([id, seen]) => {
      const found = new Set(seen.flatMap(({ record }) => changesDuring(record.alarm, changes, until)));
      return { id, seen, during: incidents.filter(({ record }) => found.has(record)) };
    },
  );
  const alerted = new Set(alerts.flatMap(({ during }) => during));
  const alone = incidents.filter((one) => !alerted.has(one));
  const runs = of<Run>("run");
  const review = (
    id: string,
    seen: readonly Kept<EvidenceRecord>[],
    changes: readonly Kept<IncidentRecord>[],
  ) => {
    // Operators may annotate the alert's review, or that of a change of primary during the alert.
    const ids = new Set([id, ...changes.map(({ record }) => record.id)]);
    const added = of<ReviewRecord>("review").filter(({ key }) => ids.has(splitKey(key)[1]));
    return reviewed(id, seen, changes, added, runs, acts);
  };
  return [
    ...alerts.flatMap(({ id, seen, during }) => review(id, seen, during)),
    ...alone.flatMap((one) => review(one.record.id, [], [one])),
    ...of<DrillRecord>("drill").map(drilled),
    ...runs.map(ran),
    ...of<RestoreTestResult>("archive").map(restored),
    ...of<RequestRecord>("request").map(restoredInPlace),
  ]
    .filter(({ at }) => from <= at && at < until)
    .toSorted((a, b) => a.at - b.at);
}

/** If the log has dropped entries of a period that begins at `from`, returns the time of its `oldest` entry. */
export function incompleteBefore(oldest: Pick<AuditEntry, "n" | "at">, from: WallMs): WallMs | undefined {
  return 1 < oldest.n && from < oldest.at ? oldest.at : undefined;
}

/** Operator actions this long before an outage are included in it. */
const beforeMs: SpanMs = 60_000;

function reviewed(
  id: string,
  seen: readonly Kept<EvidenceRecord>[],
  changes: readonly Kept<IncidentRecord>[],
  added: readonly Kept<ReviewRecord>[],
  runs: readonly Kept<Run>[],
  acts: readonly AuditEntry[],
): readonly EvidenceItem[] {
  const incidents = changes.map(({ record }) => record);
  const evidence = seen.map(({ record }) => record);
  const [first] = [...changes, ...seen];
  const record: ReviewRecord = {
    schema: 1,
    notes: added.flatMap(({ record: { notes } }) => notes),
    actions: added.flatMap(({ record: { actions } }) => actions),
    roles: added.flatMap(({ record: { roles = [] } }) => roles),
  };
  const now = Math.max(...[...changes, ...seen].map(({ entry }) => entry.at));
  const view = reviewOf({
    id,
    evidence,
    incidents,
    now,
    record,
    regions: evidence.map(({ region }) => region),
    runs: runs.map(({ record }) => record),
  });
  if (view === null || first === undefined) return [];
  const { beganAt, endedAt, title, summary = [], withoutWritesMs, timeline, actions, roles = [] } = view;
  const lost = evidence.flatMap(({ alarm }) =>
    Object.keys(alarm.conditions).filter((key) => key.startsWith("writes-lost/")),
  );
  const isPlanned = seen.length === 0 && incidents.every(({ kind }) => kind !== "failover");
  const did = acts.filter(({ at }) => beganAt - beforeMs <= at && at <= (endedAt ?? now));
  return [
    {
      id,
      kind: isPlanned ? "switchover" : "incident",
      at: Math.round(beganAt),
      scenario: title,
      lastedMs: endedAt === null ? null : Math.round(endedAt - beganAt),
      reason: [...new Set(incidents.map(({ because }) => because))].join("; "),
      scope: [...new Set(incidents.flatMap(({ dataStore, from, to }) => [dataStore, from ?? "", to]))].filter(
        Boolean,
      ),
      outcome: summary.join(" "),
      objectives: [
        ...rtoOf(first).map((rtoMs) =>
          objective("Longest time without writes", "ms", rtoMs, withoutWritesMs ?? 0),
        ),
        objective("Losses of acknowledged writes", "count", 0, new Set(lost).size),
      ],
      people: [
        ...roles.map(({ person, role }) => `${person}: ${role}`),
        ...did.map(({ who, act, on, why }) => `${who}: ${[act, on].join(" ").trim()}${why && `, ${why}`}`),
      ],
      steps: [
        ...timeline,
        ...incidents.flatMap(({ impactAt, steps }) =>
          steps.map(({ at, name, outcome }) => ({ at: impactAt + at, text: `${name}: ${outcome}` })),
        ),
      ]
        .map(({ at, text }) => ({ at, text }))
        .toSorted((a, b) => a.at - b.at),
      findings: actions,
      ...sourceOf([...changes, ...seen, ...added]),
    },
  ];
}

function drilled({ record, entry, key }: Kept<DrillRecord>): EvidenceItem {
  const { id, at, failure, text, outcome, problems, objectives, recoveredMs, events, by, version } = record;
  const simulated = isSimulated(record);
  return {
    id,
    kind: "drill",
    isSimulated: simulated,
    at,
    scenario: `${failure}${simulated ? " (simulated)" : ""}: ${text}`,
    reason: simulated
      ? `simulated in a demo or lab, not on this installation, and filed by ${by}`
      : `run on this installation by ${by}`,
    lastedMs: recoveredMs,
    scope: [],
    objectives,
    people: [by],
    findings: [],
    outcome: [outcomeText[outcome] ?? outcome, ...problems].join(": "),
    steps: events.map(({ atMs, who, what }) => ({ at: at + atMs, text: `${who}: ${what}` })),
    ...sourceOf([{ record, entry, key }]),
    versions: `Holdfast ${version}`,
  };
}

function ran(kept: Kept<Run>): EvidenceItem {
  const { id, plan, region, by, why, at, answers, ended, progress } = kept.record;
  const steps = Object.entries(progress).map(
    ([step, { endedAt, at: startedAt, state, because, by: agent }]) => {
      const took = endedAt === undefined ? "" : ` after ${describeSpan(endedAt - startedAt)}`;
      return {
        at: startedAt,
        text: `${step}: ${state}${took}, ${agent.split("/")[0]}${because && `: ${because}`}`,
      };
    },
  );
  return {
    id,
    kind: "plan",
    at,
    scenario: `plan ${plan}`,
    reason: why,
    scope: region === null ? [] : [region],
    lastedMs: ended ? ended.at - at : null,
    outcome: ended?.because ?? "",
    objectives: [],
    findings: [],
    people: [`${by}: started it`, ...answers.map((one) => `${one.by}: ${one.answer} ${one.step}`.trim())],
    steps: steps.toSorted((a, b) => a.at - b.at),
    ...sourceOf([kept]),
  };
}

function restored(kept: Kept<RestoreTestResult>): EvidenceItem {
  const { at, to, problem, tables, rows } = kept.record;
  const [, dataStore = "", place = ""] = kept.key.split("/");
  return {
    id: `restore-${dataStore}-${place}-${at}`,
    kind: "restore",
    at,
    lastedMs: null,
    scope: [dataStore, place],
    people: [],
    findings: [],
    steps: [{ at: to, text: "the point in time that was restored" }],
    scenario: `trial restore of ${dataStore} from ${place}`,
    reason: "each archive is restored regularly, to a random point in time",
    outcome: problem === "" ? `${tables} tables with ${rows} rows were read` : problem,
    objectives: [objective("Problems found", "count", 0, problem === "" ? 0 : 1)],
    ...sourceOf([kept]),
  };
}

function restoredInPlace(kept: Kept<RequestRecord>): EvidenceItem {
  const { id, at, dataStore, by, why, status, detail, restore } = kept.record;
  return {
    id,
    kind: "restore",
    at,
    lastedMs: kept.entry.evidence.version === unknown ? null : Math.max(0, kept.entry.at - at),
    reason: why,
    scenario: `restore of ${dataStore} in place`,
    scope: [dataStore ?? ""],
    findings: [],
    outcome: `${status}: ${detail}`,
    people: [`${by}: requested it`],
    steps: restore?.to ? [{ at: restore.to, text: "the point in time that was restored" }] : [],
    objectives: [objective("Problems found", "count", 0, status === "succeeded" ? 0 : 1)],
    ...sourceOf([kept]),
  };
}

function objective(
  label: string,
  unit: DrillObjective["unit"],
  atMost: number,
  measured: number,
): DrillObjective {
  return { label, unit, atMost, measured: Math.round(measured), met: measured <= atMost };
}

/** Returns the strictest service's RTO at that time, or an empty list if there was none. */
function rtoOf({ entry: { evidence } }: Kept<unknown>): readonly SpanMs[] {
  return typeof evidence.rtoMs === "number" ? [evidence.rtoMs] : [];
}

function sourceOf(kept: readonly Kept<unknown>[]): Pick<EvidenceItem, "entries" | "versions"> {
  const { version, topology } = kept[0]?.entry.evidence ?? {};
  return { entries: kept.map(({ entry }) => entry.n), versions: `Holdfast ${version}, topology ${topology}` };
}
