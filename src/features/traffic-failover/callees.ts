/** Gathers what EVACUATE-6 needs to know about the callees of a service that serves a region worse than others. */
import type { RegionName } from "../../core/model/id.ts";
import type { OutcomesView } from "../../core/model/review/outcomes.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Service } from "../../core/model/topology.ts";
import { totalsOverMs } from "../../core/model/traffic/traffic-failover.ts";
import type { CalleeFacts } from "../../core/traffic/failover/callee-fault.ts";

export class CalleeWatch {
  readonly #suspected = new Map<string, { readonly since: InstantMs; readonly lastAt: InstantMs }>();

  /** To be called in each round that finds the region worse. Undefined for a service without calls. */
  factsOf(
    { name, calls = [] }: Service,
    region: RegionName,
    outcomes: OutcomesView | undefined,
    now: InstantMs,
  ): CalleeFacts | undefined {
    if (calls.length === 0) return undefined;
    const known = this.#suspected.get(`${name}/${region}`);
    const since = known && now - known.lastAt < totalsOverMs ? known.since : now;
    this.#suspected.set(`${name}/${region}`, { since, lastAt: now });
    const { subjects = [], checks = [] } = outcomes ?? {};
    const failingChecks = checks.flatMap((one) =>
      one.region === region && 0 < one.failingMs ? one.service : [],
    );
    return { calls, outcomes: subjects, failingChecks, suspectedMs: now - since };
  }
}
