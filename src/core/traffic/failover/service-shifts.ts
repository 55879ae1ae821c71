/**
 * What one agent remembers while traffic of a service is shifted: the results at its own edges, which it publishes, and for the shifts
 * that it owns, the results at all edges and what earlier steps have shown.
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
import { decideShift, freshMemory, type ShiftFacts, type ShiftMemory, type ShiftOutcome } from "./shift.ts";

/** For a routing table to reach the edges, and for the results of the other agents to arrive. */
const tableWithinMs: SpanMs = 1000;
const resultsWithinMs: SpanMs = 2000;
/** Older requests lose weight beyond this number, which shows a difference of about one percentage point. */
const requestsKept = 3000;

/** An automatic drain that is in force. */
export interface Shift extends Pick<DrainOrder, "number" | "percent"> {
  readonly region: RegionName;
  readonly automatic: AutomaticDrain;
}

export interface ShiftReadings extends Pick<RegionFacts, "databaseCalmMs"> {
  /** At all edges of this agent. */
  readonly traffic: () => ServiceTraffic | null;
  /** Of the service. */
  readonly shifts: readonly Shift[];
  /** What the other living agents have published. */
  readonly others: () => readonly ShiftResults[];
}

interface Owned {
  readonly number: number;
  /** When this process first saw the order (ORDER-2). */
  readonly since: InstantMs;
  requests: number;
  memory: ShiftMemory;
  /** The step that was decided last. Its write may fail. */
  next: { readonly percent: number; readonly memory: ShiftMemory } | null;
}

export class ServiceShifts {
  readonly #service: ServiceName;
  readonly #owned = new Map<RegionName, Owned>();
  readonly #outcomes = new Map<RegionName, ShiftOutcome>();
  #split = "";
  #readAt: InstantMs = 0;
  #sumAt: InstantMs = Number.POSITIVE_INFINITY;
  /** Regions whose outcome has grown since the last decision. */
  readonly #news = new Set<RegionName>();
  /** Survives a step, so that an alert does not end and begin again with each. */
  readonly #lastHere = new Map<RegionName, Share>();
  #requestAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** To be published; null: the current split has not been measured yet, or these edges had no requests. */
  results: ShiftResults | null = null;

  constructor(service: ServiceName) {
    this.#service = service;
  }

  /** To be called before `decide` in each round. It reads the totals of the edges once for each span that they cover. */
  measure({ shifts, traffic, databaseCalmMs, others }: ShiftReadings, now: InstantMs): void {
    let split = "";
    for (const { region, number } of shifts) split += `${region}:${number} `;
    if (split !== this.#split || databaseCalmMs < settleMs) {
      this.#split = split;
      this.#readAt = now + tableWithinMs + totalsOverMs;
      this.#sumAt = Number.POSITIVE_INFINITY;
      this.#outcomes.clear();
      this.results = null;
    }
    if (this.#sumAt <= now) {
      this.#sumAt = Number.POSITIVE_INFINITY;
      this.#add(
        shifts,
        others().filter((one) => one.service === this.#service && one.split === split),
      );
    }
    if (now < this.#readAt) return;
    const totals = traffic();
    const regions = totals ? triesOf(totals) : [];
    if (0 < regions.length) this.#requestAt = now;
    this.results = regions.length === 0 ? null : { service: this.#service, split, regions };
    this.#readAt = Math.max(this.#readAt, now - tableWithinMs) + totalsOverMs;
    this.#sumAt = now + resultsWithinMs;
  }

  /** The next order for a shift that this agent owns; null: the current one stays. */
  decide(
    { region, number, percent, automatic }: Shift,
    facts: RegionFacts & Pick<ShiftFacts, "doProbesPass" | "percentMax">,
    now: InstantMs,
  ): { readonly percent: number; readonly why: string; readonly automatic: AutomaticDrain } | null {
    let owned = this.#owned.get(region);
    if (owned?.number !== number) {
      const next = owned?.number === number - 1 ? owned.next : null;
      const fresh = { ...freshMemory, usual: facts.traffic?.usual ?? freshMemory.usual };
      owned = {
        number,
        since: now,
        requests: 0,
        memory: next?.percent === percent ? next.memory : fresh,
        next: null,
      };
      this.#owned.set(region, owned);
    }
    const outcome = this.#news.delete(region) ? (this.#outcomes.get(region) ?? null) : null;
    const [stoodMs, idleMs] = [now - owned.since, now - this.#requestAt];
    const decision = decideShift(
      { order: automatic, percent, stoodMs, requests: owned.requests, idleMs, outcome, ...facts },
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

  /** The failures in a region that keeps traffic because the others cannot take it; null: it does not, or they are not measured. */
  stranded(region: RegionName): Share | null {
    const { returnsFrom } = this.#owned.get(region)?.memory ?? {};
    return returnsFrom === null ? (this.#lastHere.get(region) ?? null) : null;
  }

  #add(shifts: readonly Shift[], others: readonly ShiftResults[]): void {
    const own = this.results?.regions ?? [];
    const all = [...own, ...others.flatMap(({ regions }) => regions)];
    if (all.length === 0) return;
    for (const owned of this.#owned.values()) owned.requests += sumShares(all).total;
    const room = Math.max(0, requestsKept - sumShares(all).total);
    for (const { region } of shifts) {
      const before = this.#outcomes.get(region) ?? { here: sumShares([]), elsewhere: sumShares([]), own: 0 };
      const kept = Math.min(1, room / Math.max(1, before.here.total + before.elsewhere.total));
      const add = ({ total, bad }: Share, isHere: boolean) =>
        sumShares([
          { total: total * kept, bad: bad * kept },
          ...all.filter((one) => (one.region === region) === isHere),
        ]);
      const here = add(before.here, true);
      this.#outcomes.set(region, {
        here,
        elsewhere: add(before.elsewhere, false),
        own: before.own * kept + sumShares(own).total,
      });
      this.#news.add(region);
      this.#lastHere.set(region, here);
    }
  }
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
