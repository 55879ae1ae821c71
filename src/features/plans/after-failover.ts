/** Plans that begin by themselves after a failover. Every agent sees it in the lease, so the one that led it may die with its region. */

import type { AgentState } from "../../core/machine/state.ts";
import type { Epoch, RegionName, StoreName } from "../../core/model/id.ts";
import type { Run } from "../../core/model/run.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { regionOf, type Topology } from "../../core/model/topology.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { Ports } from "../../runtime/runtime.ts";
import { storeTimeoutMs } from "../../runtime/writes.ts";
import { planNames, verificationPlanName } from "./decisions/expand.ts";
import type { RunRequests } from "./requests.ts";

export interface DuePlan {
  readonly plan: string;
  /** That lost the primary. */
  readonly region: string;
  readonly incident: string;
  /** One that has begun since then is for this loss. */
  readonly since: WallMs;
  /** Absent: the failover `incident`. */
  readonly why?: string;
}

/** An agent that has heard nothing for so long may have missed a planned change among several, and leaves it to the others. */
const deafAfterMs: SpanMs = 60_000;
/** The newest losses. */
const keptMax = 20;

/** To be called often: it compares what leads with what led before. */
export function createLossWatch(
  topology: Topology,
  clock: ClockReadings,
): (seen: Pick<AgentState, "dataStores" | "storeSeenAt">) => readonly DuePlan[] {
  const names = planNames(topology);
  const written = (topology.plans ?? []).flatMap(({ name, afterFailover }) => (afterFailover ? [name] : []));
  const wanted = written.length > 0 ? written : names.filter((name) => name === verificationPlanName);
  const led = new Map<
    StoreName,
    { readonly region: RegionName; readonly epoch: Epoch; readonly heardAt: WallMs }
  >();
  let due: readonly DuePlan[] = [];
  let lookedAt = clock.now();
  return ({ dataStores, storeSeenAt }) => {
    if (wanted.length === 0) return due;
    const now = clock.now();
    const isDeaf = deafAfterMs < now - Math.min(lookedAt, storeSeenAt);
    lookedAt = now;
    if (isDeaf) {
      led.clear();
      return due;
    }
    for (const { dataStore, lease, heardAt } of Object.values(dataStores)) {
      const primary = lease?.record.primary;
      const region = primary ? regionOf(dataStore, primary.member) : undefined;
      if (!primary || region === undefined) continue;
      const before = led.get(dataStore.name);
      led.set(dataStore.name, { region, epoch: primary.epoch, heardAt: clock.wall() - (now - heardAt) });
      if (!before || primary.epoch <= before.epoch || region === before.region || primary.asked) continue;
      const plans = wanted.flatMap((name) => {
        const plan = [`${name} ${before.region}`, name].find((one) => names.includes(one));
        const incident = `${dataStore.name}-${primary.epoch}`;
        return plan === undefined ? [] : [{ plan, region: before.region, incident, since: before.heardAt }];
      });
      due = [...due, ...plans].slice(-keptMax);
    }
    return due;
  };
}

interface DueOptions extends Pick<RunRequests, "start"> {
  readonly due: () => readonly DuePlan[];
  readonly all: () => readonly Run[];
}

/** To be called often. Begins a plan once for each loss, also if several data stores were there. */
export function createDueStarts({ clock, log }: Ports, { due, all, start }: DueOptions): () => Promise<void> {
  /** Losses after which a plan has begun. An incident may stay known for longer than the runs are kept. */
  const settled = new Set<string>();
  return async () => {
    for (const { plan, incident, since, why = `the failover ${incident}` } of due()) {
      const loss = `${plan} ${incident}`;
      if (settled.has(loss)) continue;
      const runs = all().filter((run) => run.plan === plan);
      // What is open belongs to this loss as well: begun after it, the plan would surprise everybody.
      if (runs.some(({ at, ended }) => since <= at || ended === null)) {
        settled.add(loss);
        continue;
      }
      const body = { plan, now: "unplanned", by: "holdfast", why } as const;
      const outcome = await start(loss, body, clock.timeout(storeTimeoutMs));
      if (outcome.kind !== "taken") continue;
      settled.add(loss);
      log("info", `the plan ${plan} started automatically`, { run: outcome.view.id, incident });
    }
  };
}
