/** Connects the plans feature to the agent: its orders, status, history and guardrails. */

import type { AgentState } from "../core/machine/state.ts";
import type { PlanCheck } from "../core/model/plan.ts";
import type { StatusView } from "../core/model/status.ts";
import { fullDrain } from "../core/model/status.ts";
import type { Topology } from "../core/model/topology.ts";
import { createLossWatch } from "../features/plans/after-failover.ts";
import { type Plans, startCatalog } from "../features/plans/catalog.ts";
import { checkPlans } from "../features/plans/checks.ts";
import { type Runs, startRuns } from "../features/plans/controller.ts";
import { summarizeRun } from "../features/plans/decisions/run-view.ts";
import { startDailyChecks } from "../features/plans/diagnostics.ts";
import { createMeasurements } from "../features/plans/measurements.ts";
import { createStandbyWatch } from "../features/plans/standby-demand.ts";
import { whyNoDrain } from "../features/traffic-orders/drains.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { Guard } from "./api/access.ts";
import { createGuard } from "./api/guard.ts";
import { createOperatorOrders, type OperatorOrders } from "./api/operator-orders.ts";
import type { AgentParts } from "./parts.ts";
import { createScheduledDrills } from "./scheduled-drills.ts";
import { missingCapacity } from "./status/outlook.ts";
import { readIncidents } from "./store/incidents.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly boot: string;
  readonly parts: AgentParts;
  readonly state: () => AgentState;
  readonly view: () => StatusView;
}

export interface Planning {
  readonly plans: Plans;
  /** Null if this agent does not run plans. */
  readonly runs: Runs | null;
  /** Accepts orders from operators and plans. */
  readonly ordering: OperatorOrders;
  /** The context for evaluating user limits and guardrails. */
  readonly guard: Guard;
  /** Checks the prerequisites of plans without changing anything. */
  check(): Promise<readonly PlanCheck[]>;
  /** Returns the status fields about plans. */
  statusFields(): Pick<StatusView, "runs" | "planTroubles">;
}

export function startPlanning(runtime: Runtime, options: Options): Planning {
  const { topology, region, boot, parts, state, view } = options;
  const ordering = createOperatorOrders(state, parts);
  const measurements = createMeasurements({ topology, region, parts, view });
  const all = () => runs?.all() ?? [];
  const plans = startCatalog(runtime, {
    topology,
    region,
    view,
    runs: all,
    keep: parts.plans?.keep,
    incidents: () => readIncidents(parts),
    whyNoDrain: (name) => whyNoDrain(state(), name, fullDrain)?.detail ?? "",
    shortageWithout: (status) => (left) => missingCapacity(topology, status.services, [left]),
  });
  const { expand } = plans;
  const losses = createLossWatch(topology, parts.clock);
  const standbys = createStandbyWatch(topology, parts.clock, view);
  const shared = { region, boot, state, view, ordering, measurements, expand, digest: parts.digest };
  const runs: Runs | null = parts.plans
    ? startRuns(runtime, {
        ...shared,
        ...parts.plans,
        due: () => [...losses(state()), ...standbys()],
        whyNoDrain: (name, order) => whyNoDrain(state(), name, order),
      })
    : null;
  let underWay: ReturnType<typeof checkPlans> | null = null;
  const check = () => {
    const { prober, plans: { commands } = {} } = parts;
    // The check calls other systems, so concurrent callers share one run.
    underWay ??= checkPlans({ topology, region, prober, commands, plans, measurements }).finally(() => {
      underWay = null;
    });
    return underWay;
  };
  const troubles = startDailyChecks(runtime, { topology, region, view, check });
  const guard = createGuard({ topology, view, clock: parts.clock, expand, runs: all });
  if (runs)
    runtime.every(
      "the scheduled drill",
      15_000,
      createScheduledDrills({ topology, parts, view, runs, guard }),
    );
  return {
    plans,
    runs,
    ordering,
    guard,
    check,
    statusFields() {
      const open = all().flatMap((run) => (run.ended === null ? [summarizeRun(run)] : []));
      return {
        ...(open.length > 0 && { runs: open }),
        ...(troubles().length > 0 && { planTroubles: troubles() }),
      };
    },
  };
}
