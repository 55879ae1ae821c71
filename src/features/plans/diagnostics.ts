/**
 * Checks the steps of user-defined plans once a day. Each agent writes what its host lacks into the control
 * store and reads that of the others: one agent sends the notifications for all, and a command is missing
 * only if no host allows it.
 */

import { z } from "zod";
import { regionOfHost } from "../../core/model/hosts.ts";
import type { PlanCheck, PlanChecksView, PlanProblem } from "../../core/model/plan.ts";
import { recordKeys } from "../../core/model/record.ts";
import { isAlive } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { hasAgent } from "../../core/model/voters.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { updateRecord } from "../../runtime/writes.ts";
import { problemsIn } from "./decisions/problems.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly view: () => StatusView;
  /** Checks the steps on this host. */
  readonly check: () => Promise<readonly PlanCheck[]>;
}

/** Also the delay after a start, when PostgreSQL and other services may not be there yet. */
const everyMs: SpanMs = 300_000;
const dayMs: SpanMs = 86_400_000;

const record = z.looseObject({
  schema: z.literal(1),
  /** The digest of the topology whose steps were checked. */
  digest: z.string(),
  region: z.string(),
  steps: z.array(z.looseObject({ plan: z.string(), step: z.string(), by: z.string(), because: z.string() })),
});

/** Returns what would fail. Such a step is tried in each round, so that its recovery is known soon. */
export function startDailyChecks(
  runtime: Runtime,
  { topology, region, view, check }: Options,
): () => readonly PlanProblem[] {
  const { clock, store } = runtime;
  const { plans = [], dataStores, digest } = topology;
  const hasOwnSteps = plans.length > 0 || dataStores.some(({ checks }) => checks);
  const startedAt = clock.now();
  let checkedAt: number | null = null;
  let found: readonly PlanProblem[] = [];

  const publish = async () => {
    const steps = (await check()).filter(({ plan, by, because }) => {
      // Operators have nothing to fix in the built-in plans.
      const isOwn = !["leave", "return"].includes(nameOf(plan));
      return (
        isOwn && (by === "any" || (because !== "" && (by === "all" || by === regionOfHost(topology, region))))
      );
    });
    const next = { schema: 1, digest, region: regionOfHost(topology, region), steps };
    const { kind } = await updateRecord(runtime, recordKeys.planChecks(region), (before) =>
      before?.value === JSON.stringify(next) ? "" : next,
    );
    if (kind === "succeeded" || kind === "skipped") checkedAt = clock.now();
  };

  const collect = async (): Promise<readonly PlanProblem[]> => {
    const { records } = await store.list(recordKeys.planChecks(""), clock.timeout(5000));
    const status = view();
    const alive = topology.regions
      .filter(hasAgent)
      .map(({ name }) => name)
      .filter((name) => isAlive(status, name));
    const reports = records
      .flatMap(({ value }) => readAs<PlanChecksView & { readonly digest: string }>(record, value) ?? [])
      .filter((one) => one.digest === digest && alive.includes(one.region));
    // A host that has not reported yet may allow the command.
    const isWhole = alive.length <= reports.length;
    const known = reports.map((one) => ({
      ...one,
      steps: one.steps.filter(({ by }) => isWhole || by !== "any"),
    }));
    const all = problemsIn(known).map((one) => ({ ...one, plan: nameOf(one.plan) }));
    return [...new Map(all.map((one) => [`${one.plan}/${one.step}`, one])).values()];
  };

  runtime.every("the daily check of plans", everyMs, async () => {
    const now = clock.now();
    if (!hasOwnSteps || now - startedAt < everyMs) return;
    if (checkedAt === null || dayMs <= now - checkedAt || found.length > 0) await publish();
    found = await collect();
  });
  return () => found;
}

/** Returns the plan's name without its region. */
function nameOf(plan: string): string {
  return plan.split(" ", 1)[0] ?? "";
}
