/** Follows one service or data store: edges' readings in; its recent outcomes, burn rates and error budget out. */

import type { EdgeName, RegionName, StoreName } from "../../model/id.ts";
import {
  burnWindows,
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
import { callGraphOf } from "../../model/traffic/call-graph.ts";
import { minuteMs } from "./buckets.ts";
import { burnsOf } from "./burn.ts";
import { advance, budgetLeft, type Ledger, noteFailover, prune } from "./ledger.ts";
import { failingShare, RecentOutcomes } from "./recent.ts";
import { RecentVersions } from "./versions.ts";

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
    ...services.map(({ name, objectives }) => ({
      kind: "http" as const,
      name,
      dataStores: callGraphOf({ services }).storesNeededBy(name),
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
  /** The last value of each edge's counter. */
  readonly #oneClientErrors = new Map<EdgeName, number>();
  readonly #versions = new RecentVersions();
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
    this.#versions.add({ edge, region, boot, uptimeMs, at: now.at, totals: counters?.versions ?? {} });
    if (!counters) return;
    const recent = this.#recent.get(region) ?? new RecentOutcomes();
    this.#recent.set(region, recent);
    const { waiting, oneClientErrors: count } = counters;
    const oneClientErrors = Math.max(0, count - (this.#oneClientErrors.get(edge) ?? count));
    this.#oneClientErrors.set(edge, count);
    // No SQL client waits on purpose.
    const hasLatencyObjective = latency !== undefined || this.subject.kind === "sql";
    recent.add({ ...added, at: now.at, edge, waiting, oneClientErrors }, hasLatencyObjective);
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
      .map(([region, recent]) => ({
        region,
        ...recent.view(1 - objectives.availability, isExcused, now.at),
        ...this.#versions.view(region, now.at),
      }))
      .filter((one) => one.failing || 0 < totalIn(one) + one.waiting)
      .sort((a, b) => (a.region < b.region ? -1 : 1));
    return { kind, name, regions: weighed(regions, 1 - objectives.availability), ...this.#budget };
  }
}

/**
 * Nearly idle regions page only if their errors would burn the whole service's budget at the fastest alerting rate. Errors that
 * are rare and fit in that budget raise no alert.
 */
function weighed(regions: readonly RegionOutcomes[], allowed: number): readonly RegionOutcomes[] {
  const requestsPerMs = totalIn(sumOutcomes(regions)) / recentMs;
  const badPerMsOf = ({ failing, waiting }: RegionOutcomes) =>
    failing && failing.level !== "brief" ? (failing.errors + waiting) / failing.forMs : 0;
  const allBadPerMs = regions.reduce((sum, region) => sum + badPerMsOf(region), 0);
  if (Math.min(failingShare, burnWindows[0].factor * allowed) * requestsPerMs <= allBadPerMs) return regions;
  return regions.map((region) => {
    const { failing, ...counts } = region;
    if (!failing || failing.level === "brief") return region;
    const badPerMs = badPerMsOf(region);
    const isWithinBudget = badPerMs < allowed * requestsPerMs;
    if (isWithinBudget && totalIn(counts) + counts.waiting === 0) return counts;
    const isRare = isWithinBudget && badPerMs * recentMs < 1;
    return { ...region, failing: { ...failing, level: isRare ? "brief" : "lasting" } };
  });
}
