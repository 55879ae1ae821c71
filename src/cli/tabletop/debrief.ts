/** The result of a tabletop exercise: its times, its loss, and the plan steps that were missing. */
import type { PlanStep } from "../../core/model/plan.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { DrillObjective } from "../../core/model/review/drill.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { version } from "../../core/model/version.ts";
import { whyNotDone } from "../../features/plans/decisions/measure.ts";
import { columns } from "../output/columns.ts";
import type { Exercise, TimelineEvent } from "./exercise.ts";
import { isSimulated, plansFor, stepsOf, textOf } from "./plans.ts";

/** What the players did, besides the timeline. */
export interface Conduct {
  /** The decisions that took effect while writes were stopped. */
  readonly remedies: Set<string>;
  /** Plan -> the IDs of its finished steps. */
  readonly plans: Map<string, readonly string[]>;
}

export interface MissingStep {
  /** `not-taken`: a plan has it. `not-planned`: the topology lacks it. */
  readonly kind: "not-taken" | "not-planned";
  readonly key: string;
  readonly text: string;
}

/** The fields that `holdfast test drill record` reads, and more. */
export type TabletopReport = ReturnType<typeof reportOf>;

export function reportOf(
  exercise: Exercise,
  conduct: Conduct,
  about: { by: string; at: number; seed: number },
) {
  const { world, outage, pager } = exercise;
  const { topology, dataStore, kernel } = world;
  const isServed = exercise.isServed();
  const writeGapMs = Math.round(Math.max(world.longestGap, kernel.now - world.servedAt) / 1000);
  const lost = world.lostWrites();
  const lostMs = Math.round(((lost.at(-1)?.at ?? 0) - (lost[0]?.at ?? 0)) / 1000);
  const users = topology.services.filter(({ dataStores }) => dataStores.length > 0);
  const rtoMs = Math.min(...users.map(({ objectives }) => objectives.rtoMs));
  const rpoMs =
    users.length === 0 ? dataStore.rpoMs : Math.min(...users.map(({ objectives }) => objectives.rpoMs));
  const objective = (
    label: string,
    unit: DrillObjective["unit"],
    atMost: number,
    measured: number | null,
  ) => ({
    label,
    unit,
    atMost,
    measured,
    met: measured !== null && measured <= atMost,
  });
  const objectives: readonly DrillObjective[] = [
    users.length === 0
      ? objective("Data stores left without writes", "count", 0, isServed ? 0 : 1)
      : objective("Longest time without writes", "ms", rtoMs, isServed ? writeGapMs : null),
    rpoMs === 0
      ? objective("Acknowledged writes lost", "count", 0, lost.length)
      : objective("Span of acknowledged writes lost", "ms", rpoMs, lostMs),
  ];
  const [page] = pager.pages;
  const { violation } = kernel;
  return {
    schema: 1,
    version,
    createdAt: new Date(about.at).toISOString(),
    fault: outage.failure,
    faultText: `tabletop of ${about.by} on ${dataStore.name}: ${outage.cause}`,
    outage: outage.name,
    seed: about.seed,
    objectivesMet: objectives.every(({ met }) => met),
    objectives,
    chronicle: { t1: page?.to ? exercise.elapsedMs(page.at) : null },
    firstDecisionMs: exercise.events.find(({ who }) => who === "operator")?.atMs ?? null,
    isServed,
    writeGapMs,
    lostWrites: lost.length,
    lostMs,
    missingSteps: missingSteps(exercise, conduct, lost.length > 0),
    events: exercise.events as readonly TimelineEvent[],
    problems: violation
      ? [`the simulator stopped, because ${violation.invariant} was violated: ${violation.text}`]
      : [],
  };
}

/** Remedy -> the step that no built-in plan has. */
const unplanned: Readonly<Record<string, string>> = {
  force: "who may accept the loss of writes, and when",
  recover: "who confirms that the lost hosts are off, and recovers the control store",
  repair: "whom to call for the repair",
};

function missingSteps(exercise: Exercise, conduct: Conduct, hasLoss: boolean): readonly MissingStep[] {
  const { topology, dataStore } = exercise.world;
  const view = exercise.status();
  const plans = view ? applicablePlans(exercise, view, conduct) : new Map<string, readonly PlanStep[]>();
  const notTaken = [...plans].flatMap(([name, steps]) =>
    steps
      .filter(({ id }) => !conduct.plans.get(name)?.includes(id))
      .filter(({ act }) => !view || !isSimulated(exercise, act) || whyNotDone(act, view) !== "")
      .map(
        (step): MissingStep => ({
          kind: "not-taken",
          key: `${name}/${step.id}`,
          text: `${name}: ${textOf(step)}`,
        }),
      ),
  );
  // What a manual step says cannot be judged, so any of them is taken to cover these decisions.
  const hasManualStep = [...plans.values()]
    .flat()
    .some(({ act }) => act.kind === "person" || act.kind === "approval");
  const gaps: readonly (readonly [key: string, text: string] | false)[] = [
    !topology.notifiers?.length && [
      "notification",
      "a Notification: no operator would have been paged (docs/guide/alerting.md)",
    ],
    ...Object.entries(unplanned).map(
      ([key, text]) =>
        conduct.remedies.has(key) &&
        !hasManualStep &&
        ([key, `a step that says ${text} (docs/guide/runbooks.md)`] as const),
    ),
    hasLoss &&
      !hasManualStep && [
        "lost-writes",
        "a step that reviews the lost writes (docs/guide/failover-and-switchover.md#recover-writes-lost-in-a-failover)",
      ],
    !dataStore.checks &&
      exercise.hasMoved && [
        "checks",
        `checks of ${dataStore.name}, which verify the data on a new primary (docs/guide/runbooks.md)`,
      ],
  ];
  return [
    ...notTaken,
    ...gaps.flatMap((gap): MissingStep[] =>
      gap ? [{ kind: "not-planned", key: gap[0], text: gap[1] }] : [],
    ),
  ];
}

/** The plans that were started, and the one that the region's state calls for. The team's own plan replaces a built-in one. */
function applicablePlans(exercise: Exercise, view: StatusView, conduct: Conduct) {
  const { region } = exercise.outage;
  const [builtIn, kind] = exercise.repair === "done" ? ["return", "undrain"] : ["leave", "drain"];
  const fitting = (region === null ? [] : plansFor(exercise, region)).filter((name) =>
    stepsOf(exercise, view, name).some(
      ({ act }) => act.kind === kind && "region" in act && act.region === region && !("version" in act),
    ),
  );
  const own = fitting.filter((name) => name !== `${builtIn} ${region}`);
  const wanted = own.some((name) => conduct.plans.has(name))
    ? []
    : (own.length > 0 ? own : fitting).slice(0, 1);
  // A plan for the outage is obsolete once the region is back.
  const started = [...conduct.plans.keys()].filter(
    (name) => builtIn === "leave" || name !== `leave ${region}`,
  );
  return new Map([...started, ...wanted].map((name) => [name, stepsOf(exercise, view, name)]));
}

export const clockText = (ms: SpanMs) =>
  `+${Math.floor(ms / 60_000)}:${String(Math.floor(ms / 1000) % 60).padStart(2, "0")}`;

export function debriefText(report: TabletopReport): string {
  const { chronicle, firstDecisionMs, isServed, writeGapMs, lostWrites, lostMs, objectives } = report;
  const after = (ms: SpanMs | null, otherwise: string) =>
    ms === null ? otherwise : `after ${describeSpan(ms)}`;
  const [rto, rpo] = objectives.map(
    ({ unit, atMost, met }) => `${unit === "ms" ? describeSpan(atMost) : atMost}: ${met ? "met" : "missed"}`,
  );
  const section = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : ["", title, ...lines.map((line) => `  ${line}`)];
  const missing = (kind: MissingStep["kind"]) =>
    report.missingSteps.flatMap((one) => (one.kind === kind ? one.text : []));
  const figures = columns([
    ["First notification", after(chronicle.t1, "none")],
    ["First decision", after(firstDecisionMs, "none")],
    [
      "Without writes",
      `${describeSpan(writeGapMs)}${isServed ? "" : ", and still stopped"} (${objectives[0]?.unit === "ms" ? `RTO ${rto}` : "no service sets an RTO"})`,
    ],
    [
      "Lost",
      `${lostWrites === 0 ? "no acknowledged write" : `${lostWrites} acknowledged writes, made in ${describeSpan(lostMs)}`}${isServed ? "" : " so far"} (RPO ${rpo})`,
    ],
  ]);
  return [
    ...section(
      "Timeline",
      report.events.map(({ atMs, who, what }) => `${clockText(atMs).padEnd(7)} ${who.padEnd(9)} ${what}`),
    ),
    ...section("Result", [...figures.split("\n").filter(Boolean), ...report.problems]),
    ...section("Plan steps that were not taken", missing("not-taken")),
    ...section("Missing from your topology and plans", missing("not-planned")),
    ...(report.missingSteps.length === 0 ? ["", "No plan step was missing."] : []),
  ].join("\n");
}
