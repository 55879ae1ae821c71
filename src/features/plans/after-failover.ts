/**
 * Plans that start automatically after a failover. Every agent sees the failover in the lease, so they start
 * even if the agent that performed it is lost with its region.
 */

import type { AgentState } from "../../core/machine/state.ts";
import type { Epoch, RegionName, StoreName } from "../../core/model/id.ts";
import type { Run } from "../../core/model/run.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import { regionOf, type Topology } from "../../core/model/topology.ts";
import { BoundedSet } from "../../host/bounded.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { Ports } from "../../runtime/runtime.ts";
import { storeTimeoutMs } from "../../runtime/writes.ts";
import { planNames, verificationPlanName } from "./decisions/expand.ts";
import type { RunRequests } from "./requests.ts";

export interface DuePlan {
  readonly plan: string;
  /** The region that lost the primary. */
  readonly region: string;
  readonly incident: string;
  /** A run that started at or after this time covers this loss. */
  readonly since: WallMs;
  /** The reason for the run. Defaults to naming the failover `incident`. */
  readonly why?: string;
}

/**
 * An agent without updates for this long may have missed a switchover among several changes, so it leaves the
 * start to the other agents.
 */
const staleAfterMs: SpanMs = 60_000;
/** The number of recent losses to remember. */
const keptMax = 20;

/** Call the returned function frequently. It compares the current primaries with the previous ones. */
export function createLossWatch(
  topology: Topology,
  clock: ClockReadings,
): (seen: Pick<AgentState, "dataStores" | "externalWriters" | "lastStoreWriteAt">) => readonly DuePlan[] {
  const names = planNames(topology);
  const written = (topology.plans ?? []).flatMap(({ name, afterFailover }) => (afterFailover ? [name] : []));
  const wanted = written.length > 0 ? written : names.filter((name) => name === verificationPlanName);
  const primaries = new Map<
    StoreName,
    { readonly region: RegionName; readonly epoch: Epoch; readonly lastSeenAt: WallMs }
  >();
  let due: readonly DuePlan[] = [];
  let checkedAt = clock.now();
  return ({ dataStores, externalWriters = {}, lastStoreWriteAt }) => {
    if (wanted.length === 0) return due;
    const now = clock.now();
    const isStale = staleAfterMs < now - Math.min(checkedAt, lastStoreWriteAt);
    checkedAt = now;
    if (isStale) {
      primaries.clear();
      return due;
    }
    const managed = Object.values(dataStores).map(({ dataStore, lease, lastRenewalSeenAt: seenAt }) => {
      const { member = "", epoch = 0, asked } = lease?.record.primary ?? {};
      return {
        store: dataStore.name,
        region: regionOf(dataStore, member),
        epoch,
        isFailover: !asked,
        seenAt,
      };
    });
    const external = Object.entries(externalWriters).map(([store, writer]) => ({
      store,
      ...writer,
      seenAt: now,
    }));
    for (const { store, region, epoch, isFailover, seenAt } of [...managed, ...external]) {
      if (!region) continue;
      const before = primaries.get(store);
      primaries.set(store, { region, epoch, lastSeenAt: clock.wall() - (now - seenAt) });
      if (!before || epoch <= before.epoch || region === before.region || !isFailover) continue;
      const plans = wanted.flatMap((name) => {
        const plan = [`${name} ${before.region}`, name].find((one) => names.includes(one));
        const incident = `${store}-${epoch}`;
        return plan === undefined
          ? []
          : [{ plan, region: before.region, incident, since: before.lastSeenAt }];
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

/**
 * Call the returned function frequently. It starts a plan once per loss, even if the region had several data
 * stores.
 */
export function createDueStarts({ clock, log }: Ports, { due, all, start }: DueOptions): () => Promise<void> {
  /** Losses after which a plan has begun. An incident may stay known for longer than the runs are kept. */
  const settled = new BoundedSet<string>(10 * keptMax);
  return async () => {
    for (const { plan, incident, since, why = `the failover ${incident}` } of due()) {
      const loss = `${plan} ${incident}`;
      if (settled.has(loss)) continue;
      const runs = all().filter((run) => run.plan === plan);
      // An open run also covers this loss: starting the plan again after it would surprise operators.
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
