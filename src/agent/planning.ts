/** All of an agent that has to do with plans: they are computed, kept on disk, tried, guarded and carried out. */
import type { AgentState } from "../core/machine/state.ts";
import type { PlanCheck } from "../core/model/plan.ts";
import type { StatusView } from "../core/model/status.ts";
import type { Topology } from "../core/model/topology.ts";
import { createLossWatch } from "../features/plans/after-failover.ts";
import { createPlans, type Plans } from "../features/plans/catalog.ts";
import { checkPlans } from "../features/plans/checks.ts";
import { createRuns, type Runs } from "../features/plans/controller.ts";
import { createDailyChecks } from "../features/plans/diagnostics.ts";
import { createGauge } from "../features/plans/measurements.ts";
import type { StoredRecord } from "../ports/store.ts";
import type { Guard } from "./api/access.ts";
import { createGuard } from "./api/guard.ts";
import { createOrdering, type Ordering } from "./api/ordering.ts";
import { type Round, startRound } from "./checks/rounds.ts";
import { createRehearsing } from "./history/rehearsing.ts";
import { wholeDrain, whyNoDrain } from "./orders/drains.ts";
import type { AgentParts } from "./parts.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly boot: string;
  readonly parts: AgentParts;
  readonly state: () => AgentState;
  readonly view: () => StatusView;
  /** Resolves when `view` can be called. */
  readonly started: Promise<unknown>;
  readonly signal: AbortSignal;
}

export interface Planning {
  readonly plans: Plans;
  /** null: this agent carries no plans out. */
  readonly runs: Runs | null;
  /** How people's orders are taken, and those of plans. */
  readonly ordering: Ordering;
  /** What limits of people and guardrails are judged by. */
  readonly guard: Guard;
  /** Tries what plans need, and changes nothing. */
  check(): Promise<readonly PlanCheck[]>;
  hear(record: StoredRecord): void;
  /** What the status says of them. */
  told(): Pick<StatusView, "runs" | "planTroubles">;
  readonly rounds: readonly Round[];
}

/** A step that is done is followed by the next within this time. */
const runsEveryMs = 250;
/** A host that dies has the plans of this long ago. */
const plansEveryMs = 10_000;
/** Whether it is time, and whether what would fail still would. */
const checksEveryMs = 300_000;
const rehearsalsEveryMs = 15_000;

export function startPlanning(options: Options): Planning {
  const { topology, region, boot, parts, state, view, started, signal } = options;
  const ordering = createOrdering({ state }, parts);
  const gauge = createGauge({ topology, region, parts, view });
  const plans = createPlans({
    ...{ topology, region, parts, view },
    whyNoDrain: (name) => whyNoDrain(state(), name, wholeDrain)?.detail ?? "",
    runs: () => runs?.all() ?? [],
  });
  const { expand } = plans;
  const losses = createLossWatch(topology, parts.clock);
  const due = () => losses(state());
  const runs: Runs | null = parts.plans
    ? createRuns({
        ...{ region, boot, state, view, ordering, gauge, expand, due, signal },
        parts: { ...parts, plans: parts.plans },
      })
    : null;
  let underWay: ReturnType<typeof checkPlans> | null = null;
  const check = () => {
    // It asks others: however many want to know, they are asked once.
    underWay ??= checkPlans({ topology, region, parts, plans, gauge }).finally(() => {
      underWay = null;
    });
    return underWay;
  };
  const daily = createDailyChecks({ topology, region, parts, view, check });
  const round = (everyMs: number, look: () => Promise<void>) =>
    startRound(everyMs, () => started.then(look), signal);
  const guard = createGuard({ topology, view, clock: parts.clock, expand, runs: () => runs?.all() ?? [] });
  return {
    ...{ plans, runs, ordering, guard, check },
    hear: (record) => runs?.hear(record),
    told() {
      const [open, troubles] = [runs?.briefs() ?? [], daily.troubles()];
      return {
        ...(open.length > 0 && { runs: open }),
        ...(troubles.length > 0 && { planTroubles: troubles }),
      };
    },
    rounds: [
      ...(runs
        ? [
            round(runsEveryMs, runs.look),
            round(rehearsalsEveryMs, createRehearsing({ topology, parts, view, runs, guard })),
          ]
        : []),
      round(plansEveryMs, plans.look),
      round(checksEveryMs, daily.look),
    ],
  };
}
