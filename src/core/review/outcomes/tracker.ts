/** Follows one service or data store: edges' readings in; its recent outcomes, burn rates and error budget out. */

import type { RegionName, StoreName } from "../../model/id.ts";
import {
  type EdgeCounters,
  type EdgeReading,
  latencyBoundsMs,
  noOutcomes,
  type OutcomeSubject,
  type RegionOutcomes,
  recentMs,
  type SubjectOutcomes,
  sumOutcomes,
  totalIn,
} from "../../model/review/outcomes.ts";
import { type DataStoreView, lacksPrimary } from "../../model/status.ts";
import type { InstantMs, WallMs } from "../../model/time.ts";
import type { Objectives, Topology } from "../../model/topology.ts";
import { minuteMs } from "./buckets.ts";
import { burnsOf } from "./burn.ts";
import { advance, budgetLeft, type Ledger, noteFailover, prune } from "./ledger.ts";
import { RecentOutcomes } from "./recent.ts";

export interface TrackedSubject extends OutcomeSubject {
  readonly dataStores: readonly StoreName[];
  readonly objectives: Omit<Objectives, "rpoMs">;
}

export interface Now {
  readonly at: InstantMs;
  readonly wall: WallMs;
}

/** Data stores state no objectives, so they have no budget. These values only decide when failed connections count as lasting. */
const sqlObjectives = { availability: 0.999, rtoMs: 30_000 };

export function subjectsOf({ services, dataStores }: Topology): readonly TrackedSubject[] {
  return [
    ...services.map(({ name, dataStores, objectives }) => ({
      kind: "http" as const,
      name,
      dataStores,
      objectives,
    })),
    ...dataStores.map(({ name }) => ({
      kind: "sql" as const,
      name,
      dataStores: [name],
      objectives: sqlObjectives,
    })),
  ];
}

export class OutcomeTracker {
  /** Replaced when a new topology is applied. */
  subject: TrackedSubject;
  readonly ledger: Ledger;
  readonly #recent = new Map<RegionName, RecentOutcomes>();
  readonly #epochs = new Map<StoreName, number>();
  #failover: { readonly from: WallMs; readonly seenAt: InstantMs } | null = null;
  #budget: Pick<SubjectOutcomes, "budgetLeft" | "burns"> = { budgetLeft: null, burns: [] };

  constructor(subject: TrackedSubject, ledger: Ledger) {
    this.subject = subject;
    this.ledger = ledger;
  }

  /** `counters` is undefined if the edge has had no request for this subject. */
  add(
    { edge, boot, uptimeMs }: EdgeReading,
    region: RegionName,
    counters: EdgeCounters | undefined,
    now: Now,
  ): void {
    const { latency } = this.subject.objectives;
    const bound = latency ? latencyBoundsMs.findIndex((ms) => latency.withinMs <= ms) : null;
    const slow = (bound === null ? counters?.slow : counters?.slowerThan.at(bound)) ?? 0;
    const counts = { ...sumOutcomes([counters ?? noOutcomes]), slow };
    const added = advance(this.ledger, { name: edge, region }, { boot, uptimeMs, counts }, now.wall);
    if (!counters) return;
    const recent = this.#recent.get(region) ?? new RecentOutcomes();
    this.#recent.set(region, recent);
    recent.add({ ...added, at: now.at, edge, waiting: counters.waiting });
  }

  /** Changes of primary that follow each other within a minute share one recovery time objective. */
  followPrimaries(
    stores: readonly Pick<DataStoreView, "name" | "epoch" | "primary" | "phase" | "isPausePlanned">[],
    now: Now,
  ): void {
    for (const store of stores.filter(({ name }) => this.subject.dataStores.includes(name))) {
      const isChanging = lacksPrimary(store) || (this.#epochs.get(store.name) || store.epoch) !== store.epoch;
      this.#epochs.set(store.name, store.epoch);
      if (!isChanging) continue;
      const from =
        this.#failover && now.at - this.#failover.seenAt < minuteMs ? this.#failover.from : now.wall;
      this.#failover = { from, seenAt: now.at };
      const rtoMs = store.isPausePlanned ? Number.POSITIVE_INFINITY : this.subject.objectives.rtoMs;
      noteFailover(this.ledger, from, rtoMs, now.wall);
    }
  }

  /** Reads the whole history, so it runs less often than `view`. */
  evaluateBudget(now: WallMs): void {
    const { kind, objectives } = this.subject;
    prune(this.ledger, now);
    if (kind === "http")
      this.#budget = {
        budgetLeft: budgetLeft(this.ledger, objectives.availability, now),
        burns: burnsOf(this.ledger, objectives, now),
      };
  }

  view(now: Now): SubjectOutcomes {
    const { kind, name, objectives } = this.subject;
    const isExcused = this.ledger.failovers.some(({ from, to }) => from <= now.wall && now.wall <= to);
    const regions = [...this.#recent]
      .map(([region, recent]) => ({ region, ...recent.view(1 - objectives.availability, isExcused, now.at) }))
      .filter((one) => one.failing || 0 < totalIn(one) + one.waiting)
      .sort((a, b) => (a.region < b.region ? -1 : 1));
    const allowedPerMs = ((1 - objectives.availability) * totalIn(sumOutcomes(regions))) / recentMs;
    return { kind, name, regions: regions.map((one) => weighed(one, allowedPerMs)), ...this.#budget };
  }
}

/** A nearly idle region does not page while its errors fit in the budget of the whole service. Rare ones raise no alert. */
function weighed(region: RegionOutcomes, allowedPerMs: number): RegionOutcomes {
  const { failing, ...counts } = region;
  if (!failing || failing.level === "brief") return region;
  const badPerMs = (failing.errors + counts.waiting) / failing.forMs;
  if (allowedPerMs <= badPerMs) return region;
  if (totalIn(counts) + counts.waiting === 0) return counts;
  return { ...region, failing: { ...failing, level: badPerMs * recentMs < 1 ? "brief" : "lasting" } };
}
