/**
 * An agent's state while a service's traffic is shifted. It publishes the results at its own edges. For the
 * shifts that it owns, it also aggregates the results of all edges and keeps the state of earlier steps.
 */
import type { RegionName, ServiceName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import type { DrainOrder } from "../../model/traffic/drain.ts";
import { type Share, sumShares } from "../../model/traffic/significance.ts";
import {
  type AutomaticDrain,
  type ServiceTraffic,
  type ShiftResults,
  totalsOverMs,
} from "../../model/traffic/traffic-failover.ts";
import { type RegionFacts, settleMs } from "./evacuation.ts";
import {
  allOf,
  decideShift,
  initialShiftState,
  type ShiftFacts,
  type ShiftOutcome,
  type ShiftState,
} from "./shift.ts";

/** The time allowed for a routing table to reach the edges, and for the other agents' results to arrive. */
const tableWithinMs: SpanMs = 1000;
const resultsWithinMs: SpanMs = 2000;
/** Older requests lose weight beyond this number, which shows a difference of about one percentage point. */
const requestsKept = 3000;
const emptyShare = sumShares([]);
const noOutcome: ShiftOutcome = { here: emptyShare, elsewhere: emptyShare, shifted: emptyShare, own: 0 };

/** An automatic drain that is in force. */
export interface Shift extends Pick<DrainOrder, "number" | "percent"> {
  readonly region: RegionName;
  readonly automatic: AutomaticDrain;
}

export interface ShiftReadings extends Pick<RegionFacts, "databaseStableMs"> {
  /** Returns the traffic at all edges of this agent. */
  readonly traffic: () => ServiceTraffic | null;
  /** The service's shifts. */
  readonly shifts: readonly Shift[];
  /** Returns the results that the other live agents have published. */
  readonly others: () => readonly ShiftResults[];
}

interface OwnedShift {
  readonly number: number;
  /** When this process first saw the order (ORDER-2). */
  readonly since: InstantMs;
  /** Whether the percentage has only increased, as far as this process has seen. */
  readonly isGrowing: boolean;
  readonly percent: number;
  requests: number;
  memory: ShiftState;
  /** The step that was decided last. Its write may fail. */
  next: { readonly percent: number; readonly memory: ShiftState } | null;
}

export class ServiceShifts {
  readonly #service: ServiceName;
  readonly #owned = new Map<RegionName, OwnedShift>();
  readonly #outcomes = new Map<RegionName, ShiftOutcome>();
  #split = "";
  #nextReadAt: InstantMs = 0;
  #nextAggregationAt: InstantMs = Number.POSITIVE_INFINITY;
  /** Regions whose outcome has grown since the last decision. */
  readonly #updatedRegions = new Set<RegionName>();
  /** Kept across steps, so that an alert does not resolve and fire again with each one. */
  readonly #lastHere = new Map<RegionName, Share>();
  #lastRequestAt: InstantMs = Number.NEGATIVE_INFINITY;
  /**
   * The results to publish. Null if the current split has not been measured yet, or these edges had no
   * requests.
   */
  results: ShiftResults | null = null;

  constructor(service: ServiceName) {
    this.#service = service;
  }

  /** To be called before `decide` in each round. It reads the totals of the edges once for each span that they cover. */
  measure({ shifts, traffic, databaseStableMs, others }: ShiftReadings, now: InstantMs): void {
    let split = "";
    for (const { region, number } of shifts) split += `${region}:${number} `;
    if (split !== this.#split) this.#endTrials(shifts);
    if (split !== this.#split || databaseStableMs < settleMs) {
      this.#split = split;
      this.#nextReadAt = now + tableWithinMs + totalsOverMs;
      this.#nextAggregationAt = Number.POSITIVE_INFINITY;
      this.#outcomes.clear();
      this.results = null;
    }
    if (this.#nextAggregationAt <= now) {
      this.#nextAggregationAt = Number.POSITIVE_INFINITY;
      this.#aggregate(
        shifts,
        others().filter((one) => one.service === this.#service && one.split === split),
      );
    }
    if (now < this.#nextReadAt) return;
    const totals = traffic();
    const regions = totals ? triesOf(totals) : [];
    if (0 < regions.length) this.#lastRequestAt = now;
    this.results = regions.length === 0 ? null : { service: this.#service, split, regions };
    this.#nextReadAt = Math.max(this.#nextReadAt, now - tableWithinMs) + totalsOverMs;
    this.#nextAggregationAt = now + resultsWithinMs;
  }

  /** The next order for a shift that this agent owns, or null if the current one stays. */
  decide(
    { region, number, percent, automatic }: Shift,
    facts: RegionFacts & Pick<ShiftFacts, "doProbesPass" | "percentMax">,
    now: InstantMs,
  ): { readonly percent: number; readonly why: string; readonly automatic: AutomaticDrain } | null {
    let owned = this.#owned.get(region);
    if (owned?.number !== number) {
      const next = owned?.number === number - 1 ? owned.next : null;
      owned = {
        number,
        since: now,
        percent,
        isGrowing: !owned || (owned.isGrowing && owned.percent < percent),
        requests: 0,
        memory:
          next?.percent === percent
            ? next.memory
            : { ...initialShiftState, usual: baselineOfOtherRegions(facts) },
        next: null,
      };
      this.#owned.set(region, owned);
    }
    const outcome = this.#updatedRegions.delete(region) ? (this.#outcomes.get(region) ?? null) : null;
    const [unchangedMs, idleMs] = [now - owned.since, now - this.#lastRequestAt];
    const decision = decideShift(
      { order: automatic, percent, unchangedMs, requests: owned.requests, idleMs, outcome, ...facts },
      owned.memory,
    );
    if (decision.kind === "wait") {
      owned.memory = decision.memory;
      return null;
    }
    owned.next = decision;
    const relapses = automatic.relapses + Number(decision.kind === "roll-back");
    return { percent: decision.percent, why: decision.because, automatic: { ...automatic, relapses } };
  }

  /** Whether a partial shift (EVACUATE-5) is still increasing and has not found its ceiling. */
  isGrowing(region: RegionName): boolean {
    const owned = this.#owned.get(region);
    return owned !== undefined && owned.isGrowing && owned.requests < requestsKept;
  }

  /**
   * The failures in a region that keeps traffic because the others cannot take it, or null if it does not, or
   * they are not measured.
   */
  stranded(region: RegionName): Share | null {
    const { returnsFrom } = this.#owned.get(region)?.memory ?? {};
    return returnsFrom === null ? (this.#lastHere.get(region) ?? null) : null;
  }

  /** Cancels trials when another region's shift changes, since they would mistake its effect for their own. */
  #endTrials(shifts: readonly Shift[]): void {
    for (const { region, number } of shifts) {
      const owned = this.#owned.get(region);
      if (owned?.number === number) owned.memory = { ...owned.memory, before: null };
    }
  }

  #aggregate(shifts: readonly Shift[], others: readonly ShiftResults[]): void {
    const own = this.results?.regions ?? [];
    const all = [...own, ...others.flatMap(({ regions }) => regions)];
    if (all.length === 0) return;
    for (const owned of this.#owned.values()) owned.requests += sumShares(all).total;
    const historyBudget = Math.max(0, requestsKept - sumShares(all).total);
    for (const { region } of shifts) {
      const before = this.#outcomes.get(region) ?? noOutcome;
      const decay = Math.min(1, historyBudget / Math.max(1, allOf(before).total));
      const sideOf = (name: RegionName) => {
        if (name === region) return "here";
        return shifts.some((one) => one.region === name) ? "shifted" : "elsewhere";
      };
      const add = (side: ReturnType<typeof sideOf>) =>
        sumShares([
          { total: before[side].total * decay, bad: before[side].bad * decay },
          ...all.filter((one) => sideOf(one.region) === side),
        ]);
      const here = add("here");
      this.#outcomes.set(region, {
        here,
        elsewhere: add("elsewhere"),
        shifted: add("shifted"),
        own: before.own * decay + sumShares(own).total,
      });
      this.#updatedRegions.add(region);
      this.#lastHere.set(region, here);
    }
  }
}

/** A region is also evacuated for failing the requests of a comparison. The region that was suspected then failed before the shift. */
function baselineOfOtherRegions({ traffic, region, firstRegion = region }: RegionFacts): Share {
  const samples =
    firstRegion === region ? [] : (traffic?.samples ?? []).filter((one) => one.region === firstRegion);
  const bad = samples.filter(({ outcome }) => outcome === "failed").length;
  return 0 < bad ? { total: samples.length, bad } : (traffic?.usual ?? emptyShare);
}

/** Requests that the edge refused without a try, because every target was full, count under no region. */
function triesOf({ regions, clients }: ServiceTraffic): ShiftResults["regions"] {
  const tries = regions.map(({ region, responses, failed, unserved = 0 }) => ({
    region,
    total: responses,
    bad: failed + unserved,
  }));
  const refused = clients.failed - sumShares(tries).bad;
  return [...tries, { region: "", total: refused, bad: refused }].filter(({ total }) => 0 < total);
}
