/** Compares the topology's assumptions with measurements. */

import { describeNames, describeSize, describeSpan } from "../model/primitives/describe.ts";
import type { Assumption } from "../model/review/readiness.ts";
import type { StatusView } from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import { rulesOf } from "../model/traffic/traffic-failover.ts";
import { trafficConditions } from "./conditions/traffic.ts";
import { peakDemand } from "./demand.ts";
import { crashesIn, recoveryWithoutApprovalMs, silencesIn } from "./incident.ts";
import { type ProofFacts, recentMax } from "./proofs.ts";
import { resolverAssumptions } from "./resolvers.ts";

/**
 * The estimates of `holdfast config check`: the time until another region sees a write, and the worst
 * recovery time of each kind.
 */
export interface StaticEstimates {
  readonly roundTripMs: SpanMs;
  readonly silenceMs: SpanMs;
  readonly crashMs: SpanMs;
}

export interface AssumedFacts extends ProofFacts {
  readonly view: StatusView;
  readonly computed: StaticEstimates;
}

export function assumptionsOf(facts: AssumedFacts): readonly Assumption[] {
  return [
    ...recoveries(facts),
    ...links(facts),
    ...demands(facts),
    ...growth(facts),
    ...dependencies(facts),
    ...resolverAssumptions(facts),
    ...traffic(facts),
  ];
}

const span = (ms: SpanMs) => describeSpan(Math.round(ms));

function recoveries({ computed, incidents, topology }: AssumedFacts): readonly Assumption[] {
  const kinds = [
    ["writes resume after the loss of a region", computed.silenceMs, silencesIn(incidents, topology)],
    ["writes resume after a crash of PostgreSQL", computed.crashMs, crashesIn(incidents, topology)],
  ] as const;
  return kinds.flatMap(([what, worstMs, incidents]) => {
    const spans = incidents
      .toSorted((a, b) => b.impactAt - a.impactAt)
      .flatMap((one) => recoveryWithoutApprovalMs(one) ?? [])
      .slice(0, recentMax);
    if (spans.length === 0) return [];
    const longestMs = Math.max(...spans);
    return [
      {
        what,
        says: `after ${span(worstMs)} at worst`,
        is: `after ${span(longestMs)} at worst`,
        holds: longestMs <= worstMs,
        advice: "holdfast doctor",
      },
    ];
  });
}

/** A write travels to the control store's leader, and from there to its watchers. */
function links({ view, topology, computed: { roundTripMs } }: AssumedFacts): readonly Assumption[] {
  const known = (view.links ?? []).flatMap((link) => link.roundTripMs ?? []);
  if (known.length === 0 || topology.store.kind === "embedded") return [];
  const is = 2 * Math.max(...known);
  return [
    {
      what: "a write to the control store is visible in other regions",
      says: `after ${span(roundTripMs)}`,
      is: `after about ${span(is)} over the longest link`,
      holds: is <= roundTripMs,
      advice: `holdfast config check --round-trip ${Math.ceil(is)}ms`,
    },
  ];
}

function demands({ topology, demand, now }: AssumedFacts): readonly Assumption[] {
  const declared = topology.services.reduce((sum, { demandRps }) => sum + demandRps, 0);
  const peak = Math.round(peakDemand(demand, now));
  if (declared === 0 || peak === 0) return [];
  return [
    {
      what: "requests a second at the busiest hour",
      says: String(declared),
      is: String(peak),
      holds: peak <= declared,
      advice: "set demand.requestsPerSecond of the services: drains and degradation use it",
    },
  ];
}

const monthMs: SpanMs = 30 * 86_400_000;
/** Growth is measured over this many months, and projected equally far. */
const months = 3;

/** Extrapolates recent growth linearly, because a compound rate would exaggerate one good week. */
function growth({ topology, view, demand, extents, now }: AssumedFacts): readonly Assumption[] {
  // The first recorded days lack a full week of history.
  const from = Math.max(now - months * monthMs, (extents[0]?.at ?? 0) + 6 * 86_400_000);
  const [first, last] = [extents.find(({ at }) => from <= at), extents.at(-1)];
  if (!first || !last || last.at - first.at < monthMs / 2) return [];
  const trend = (what: "rps" | "bytes") => {
    const perMonth = last[what] && ((1 - first[what] / last[what]) * monthMs) / (last.at - first.at);
    const text = `at ${perMonth < 0 ? "" : "+"}${Math.round(perMonth * 100)} % a month`;
    return { ratio: Math.max(0, 1 + months * perMonth), text };
  };
  const [rps, bytes] = [trend("rps"), trend("bytes")];
  const peak = Math.round(peakDemand(demand, now) * rps.ratio);
  const capacities = topology.regions.map(({ capacityRps }) => capacityRps);
  const left = capacities.reduce((sum, one) => sum + one, 0) - Math.max(...capacities);
  const restores = (view.archives ?? []).flatMap(({ dataStore, place, restoreMs, restoreWithinMs }) =>
    restoreMs === null || restoreWithinMs === null
      ? []
      : {
          what: `a restore of ${dataStore} from ${place} in ${months} months`,
          says: `within ${span(restoreWithinMs)}`,
          is: `${span(restoreMs * bytes.ratio)}, ${bytes.text}`,
          holds: restoreMs * bytes.ratio <= restoreWithinMs,
          advice: "give the archive a faster destination, or allow restores more time",
        },
  );
  return [
    {
      what: `requests a second in ${months} months`,
      says: left === 0 ? "no capacity declared" : `${left} without the largest region`,
      is: `${peak}, ${rps.text}`,
      holds: left === 0 || peak <= left,
      advice: "add capacity to the regions, and set their capacity.requestsPerSecond",
    },
    {
      what: `data in ${months} months`,
      says: "no limit",
      holds: true,
      advice: "",
      is: `${describeSize(last.bytes * bytes.ratio)}, ${bytes.text}`,
    },
    ...restores,
  ];
}

/** A slow dependency has no latency headroom, and a shared one can stop several services. */
function dependencies({ topology, view }: AssumedFacts): readonly Assumption[] {
  const all = topology.services.flatMap(({ name: service, dependencies = [] }) =>
    dependencies.map((one) => ({ service, ...one })),
  );
  const slow = all.flatMap(({ service, name, timeoutMs }) => {
    const last = view.dependencies?.find((one) => one.service === service && one.name === name);
    if (last === undefined || last.failed > 0) return [];
    return [
      {
        what: `${name}, a dependency of ${service}, responds`,
        says: `within ${span(timeoutMs)}`,
        is: `after ${span(last.tookMs)}`,
        holds: 2 * last.tookMs <= timeoutMs,
        advice: "raise its timeout, or contact its operator",
      },
    ];
  });
  const shared = [...Map.groupBy(all, ({ url }) => hostOf(url))].flatMap(([host, users]) => {
    const services = [...new Set(users.map(({ service }) => service))];
    return services.length < 2
      ? []
      : [
          {
            what: "services that fail together",
            says: `they need ${host}`,
            is: describeNames(services),
            holds: true,
            advice: "",
          },
        ];
  });
  return [...slow, ...shared];
}

/** The forecasts assume that each region serves as well as the others. */
function traffic({ topology, view }: AssumedFacts): readonly Assumption[] {
  const what = "regions serve users equally well";
  const found = trafficConditions(view).map(({ text, advice }) => ({
    what,
    says: "yes",
    is: text,
    holds: false,
    advice,
  }));
  const off = topology.services.filter((service) => !rulesOf(service).enabled).map(({ name }) => name);
  const is = `not compared for ${describeNames(off)}: trafficFailover is turned off`;
  return off.length === 0 ? found : [...found, { what, says: "yes", is, holds: true, advice: "" }];
}

/** The `URL` class is unavailable in the core. */
function hostOf(url: string): string {
  return /^[a-z]+:\/\/(?:[^/@]*@)?([^/:?#]+|\[[^\]]+\])/i.exec(url)?.[1]?.toLowerCase() ?? url;
}
