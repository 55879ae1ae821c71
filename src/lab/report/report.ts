/** The figures of a drill as one JSON document: what happened, when, where, and whether the objectives were met. */
import { cpus, totalmem } from "node:os";
import type { Epoch, MemberName, RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs, WallMs } from "../../core/model/time.ts";
import type { LoadHistory } from "../load/record.ts";
import type { Violation } from "../oracle/evidence.ts";
import type { Findings, WindowFigures } from "../oracle/oracle.ts";
import { type Series, seriesOf } from "./series.ts";

/** The marks of an incident, in order, except that `t6` may precede `t5`. */
export const marks = {
  t0: "impact",
  t1: "detected",
  t2: "acknowledged",
  t3: "decided",
  t4: "fenced",
  t5: "writable",
  t6: "routed",
  t7: "validated",
  t8: "mitigated",
} as const;
export type Mark = keyof typeof marks;
export const markNames = Object.keys(marks) as readonly Mark[];

export interface DrillReport {
  /** Version of this document: 1. New fields may appear, but none changes its meaning. */
  readonly schema: 1;
  /** Version of Holdfast. */
  readonly version: string;
  /** ISO 8601. */
  readonly createdAt: string;
  readonly run: string;
  readonly seed: number | null;
  /** The fault, such as `region-loss`. */
  readonly fault: string;
  /** The fault in one sentence. */
  readonly faultText: string;
  readonly profile: string;
  readonly objectivesMet: boolean;
  readonly objectives: readonly Objective[];
  /** Milliseconds from the fault, or null if not reached, or not measured. `t0` is 0. */
  readonly chronicle: Readonly<Record<Mark, number | null>>;
  /** What the state machine saw and did, in its own words, ordered by time. */
  readonly events: readonly ReportEvent[];
  readonly writeGapMs: SpanMs;
  readonly requests: Findings["requests"];
  readonly orders: Findings["orders"];
  readonly writers: {
    readonly overlapMs: SpanMs;
    readonly overlapProvenMs: SpanMs;
    readonly overlapUnexplainedMs: SpanMs;
    readonly lateResponses: number;
    /** Ordered by their first acknowledgements. Times in milliseconds from the fault. */
    readonly terms: readonly ReportTerm[];
  };
  readonly epoch: { readonly before: Epoch; readonly after: Epoch };
  /** When the lost member was back as a standby, counted from the fault, or null if not seen. */
  readonly rejoin: { readonly asStandbyMs: SpanMs | null };
  /** Fields are null if the drill had no failback. */
  readonly failback: {
    readonly startedMs: number | null;
    readonly writeGapMs: SpanMs | null;
    readonly requestsFailed: number | null;
  };
  readonly violated: Findings["violated"];
  readonly violations: readonly Violation[];
  /** Why the run proves nothing. Empty if the run is conclusive. */
  readonly problems: readonly string[];
  readonly series: Series;
  readonly machine: Machine;
}

/** Met if there is a measurement of `atMost` or less. */
export interface Objective {
  readonly id: string;
  readonly label: string;
  readonly unit: "ms" | "count";
  readonly atMost: number;
  /** Null if not measured, which counts as not met. */
  readonly measured: number | null;
  readonly met: boolean;
  /** Whether `objectivesMet` depends on it. */
  readonly required: boolean;
}

export interface ReportEvent {
  /** Counted from the fault. */
  readonly atMs: number;
  readonly who: string;
  readonly what: string;
}

export interface ReportTerm {
  readonly member: MemberName;
  /** Empty if the region is unknown. */
  readonly region: RegionName;
  readonly epoch: Epoch;
  readonly firstAckMs: number;
  readonly lastAckMs: number;
  readonly acknowledged: number;
}

export interface Machine {
  readonly cores: number;
  readonly processor: string;
  readonly memoryBytes: number;
  readonly platform: string;
  readonly node: string;
  readonly postgresql: string;
}

/** Name of the window in `Findings.windows` that has the figures of the failback. */
export const failbackWindow = "failback";

export interface ReportRequest {
  readonly version: string;
  readonly createdAt: WallMs;
  readonly seed: number | null;
  readonly fault: string;
  readonly faultText: string;
  readonly faultAt: InstantMs;
  /** For a fault that needs an evacuation: when traffic left the region, or null if it did not. */
  readonly evacuatedAt?: InstantMs | null;
  readonly profile: string;
  readonly rtoMs: SpanMs;
  /** Highest accepted age of a lost order; 0: none may be lost. */
  readonly rpoMs: SpanMs;
  /** When each mark was reached, on the clock of the load. Missing marks were not reached. */
  readonly chronicle: Readonly<Partial<Record<Mark, InstantMs>>>;
  readonly events: readonly { readonly at: InstantMs; readonly who: string; readonly what: string }[];
  readonly epoch: { readonly before: Epoch; readonly after: Epoch };
  readonly rejoinedAt: InstantMs | null;
  readonly failbackAt: InstantMs | null;
  readonly regionOf: Readonly<Record<MemberName, RegionName>>;
  readonly history: LoadHistory;
  /** The first window is the fault. A window named `failback` is the failback. */
  readonly findings: Findings;
  readonly machine: Machine;
}

export function composeReport(request: ReportRequest): DrillReport {
  const { findings, faultAt } = request;
  const fromFault = (at: InstantMs) => round(at - faultAt);
  const [fault] = findings.windows;
  const failback = findings.windows.find(({ name }) => name === failbackWindow);
  const chronicle = Object.fromEntries(
    markNames.map((mark) => {
      const at = mark === "t0" ? faultAt : request.chronicle[mark];
      return [mark, at === undefined ? null : fromFault(at)];
    }),
  ) as Record<Mark, number | null>;
  const objectives = objectivesOf(request, fault, failback, chronicle);
  return {
    schema: 1,
    version: request.version,
    createdAt: new Date(request.createdAt).toISOString(),
    run: request.history.run,
    seed: request.seed,
    fault: request.fault,
    faultText: request.faultText,
    profile: request.profile,
    objectivesMet: objectives.every(({ met, required }) => met || !required),
    objectives,
    chronicle,
    events: request.events
      .map(({ at, who, what }) => ({ atMs: fromFault(at), who, what }))
      .sort((a, b) => a.atMs - b.atMs),
    writeGapMs: round(fault?.writeGapMs ?? 0),
    requests: { ...findings.requests, longestWaitMs: round(findings.requests.longestWaitMs) },
    orders: findings.orders,
    writers: {
      ...findings.writers,
      terms: findings.writers.terms.map(({ member, epoch, firstAckAt, lastAckAt, acknowledged }) => ({
        member,
        region: request.regionOf[member] ?? "",
        epoch,
        firstAckMs: fromFault(firstAckAt),
        lastAckMs: fromFault(lastAckAt),
        acknowledged,
      })),
    },
    epoch: request.epoch,
    rejoin: { asStandbyMs: request.rejoinedAt === null ? null : fromFault(request.rejoinedAt) },
    failback: {
      startedMs: request.failbackAt === null ? null : fromFault(request.failbackAt),
      writeGapMs: failback === undefined ? null : round(failback.writeGapMs),
      requestsFailed: failback === undefined ? null : failback.safeFailed + failback.unsafeFailed,
    },
    violated: findings.violated,
    violations: findings.violations,
    problems: findings.problems,
    series: seriesOf(request.history, faultAt),
    machine: request.machine,
  };
}

function objectivesOf(
  request: ReportRequest,
  fault: WindowFigures | undefined,
  failback: WindowFigures | undefined,
  chronicle: DrillReport["chronicle"],
): readonly Objective[] {
  const { findings, rtoMs, rpoMs, epoch } = request;
  const { orders, requests, writers, violated } = findings;
  const elsewhere = new Set(["lost", "doubled", "overlap"]);
  const others = Object.entries(violated).reduce((sum, [kind, n]) => sum + (elsewhere.has(kind) ? 0 : n), 0);
  // If writes never resumed, the gap has no end and no length.
  const gapMs = fault === undefined || fault.resumedAfterMs === null ? null : fault.writeGapMs;
  // A fault that moves no primary, such as the loss of a witness, has no incident. Its recovery is the gap that clients saw.
  const moved = epoch.before !== epoch.after || markNames.some((mark) => (chronicle[mark] ?? 0) > 0);
  const validatedMs = moved ? chronicle.t7 : gapMs;
  const list: readonly Omit<Objective, "met" | "required">[] = [
    { id: "recovery", label: "Recovery validated", unit: "ms", atMost: rtoMs, measured: validatedMs },
    { id: "write-gap", label: "Longest time without writes", unit: "ms", atMost: rtoMs, measured: gapMs },
    rpoMs === 0
      ? { id: "lost", label: "Acknowledged orders lost", unit: "count", atMost: 0, measured: orders.lost }
      : {
          id: "lost",
          label: "Age of the oldest order lost",
          unit: "ms",
          atMost: rpoMs,
          measured: orders.lostAgeMs,
        },
    { id: "doubled", label: "Orders doubled", unit: "count", atMost: 0, measured: orders.doubled },
    {
      id: "safe-failed",
      label: "Idempotent requests failed",
      unit: "count",
      atMost: 0,
      measured: requests.safeFailed,
    },
    {
      id: "overlap",
      label: "Two writers at a time",
      unit: "ms",
      atMost: 0,
      measured: writers.overlapUnexplainedMs,
    },
    { id: "other", label: "Other broken promises", unit: "count", atMost: 0, measured: others },
    {
      id: "proof",
      label: "Problems with the measurement",
      unit: "count",
      atMost: 0,
      measured: findings.problems.length,
    },
  ];
  // Requests for a dropped table cannot succeed.
  const wanted = list.filter(({ id }) => request.fault !== "drop-table" || id !== "safe-failed");
  const { evacuatedAt, faultAt } = request;
  // The requests that show a gray failure fail, so the objective is how soon the others are spared.
  const evacuation: (typeof list)[number] = {
    id: "evacuation",
    label: "Traffic has left the region",
    unit: "ms",
    atMost: evacuationWithinMs,
    measured: evacuatedAt ? round(evacuatedAt - faultAt) : null,
  };
  const applicable = wanted.map((one) =>
    evacuatedAt !== undefined && one.id === "safe-failed" ? evacuation : one,
  );
  const judged = applicable.map(
    (objective): Objective => ({
      ...objective,
      met: isMet(objective),
      required: true,
    }),
  );
  if (failback === undefined) return judged;
  const planned = {
    id: "failback-failed",
    label: "Requests failed in the failback",
    unit: "count",
    atMost: 0,
    measured: failback.safeFailed + failback.unsafeFailed,
  } as const;
  return [...judged, { ...planned, met: isMet(planned), required: false }];
}

const evacuationWithinMs = 10_000;

const safetyObjectives = new Set(["lost", "doubled", "overlap", "other"]);

/** Whether data was lost or corrupted, or two members accepted writes. A run that was merely slow broke no such promise. */
export function brokeSafety({ objectives }: DrillReport): boolean {
  return objectives.some(({ id, met }) => !met && safetyObjectives.has(id));
}

function isMet({ measured, atMost }: Pick<Objective, "measured" | "atMost">): boolean {
  return measured !== null && measured <= atMost;
}

export function describeMachine(postgresql: string): Machine {
  return {
    cores: cpus().length,
    processor: cpus()[0]?.model ?? "",
    memoryBytes: totalmem(),
    platform: `${process.platform} ${process.arch}`,
    node: process.versions.node,
    postgresql,
  };
}

function round(ms: number): number {
  return Math.round(ms * 10) / 10;
}
