/** What would happen if a region died now: for each region, from the status and the topology. */

import { assumptionsFor, type Fault, recoveryFrom } from "../../core/config/analysis/recovery.ts";
import { hostIn } from "../../core/model/address.ts";
import { externalFailoverMs } from "../../core/model/database/external.ts";
import type { RegionName } from "../../core/model/id.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import { profileForLease } from "../../core/model/profile.ts";
import { sealsNeeded } from "../../core/model/promotion.ts";
import type { OutlookView, RegionOutlook } from "../../core/model/review/recent.ts";
import {
  type DataStoreView,
  hostViews,
  type MemberView,
  memberAndWalCopyViews,
  type ServiceView,
  type StatusView,
} from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { shortage } from "../../core/model/traffic/capacity.ts";
import { majorityOf, votingRegions } from "../../core/model/voters.ts";
import type { StaticEstimates } from "../../core/review/assumptions.ts";
import { summarizeSituation } from "../../core/review/situation.ts";
import { isPrimaryOnly } from "../../core/traffic/primary-only.ts";

type Effect = { readonly severity: (typeof severities)[number] } & {
  readonly text: string;
  readonly withinMs?: SpanMs;
  readonly needsApproval?: boolean;
};

/** Without `gone`, which no effect has. */
const severities = ["fine", "pause", "worse", "down"] as const satisfies readonly RegionOutlook["severity"][];

export function withAccount(topology: Topology, view: StatusView): StatusView {
  return { ...view, account: summarizeSituation(view, () => outlookOf(topology, view)) };
}

export function outlookOf(topology: Topology, view: StatusView): OutlookView {
  return { regions: topology.regions.map(({ name }) => outlookWithout(topology, view, [name])) };
}

/** What `holdfast check` computes without having measured anything. */
export function estimatesFor(topology: Topology): StaticEstimates {
  const assumptions = assumptionsFor(topology.store);
  const worstMs = (fault: Fault) => recoveryFrom(fault, topology, assumptions).recoverMs;
  return { ...assumptions, silenceMs: worstMs("silence"), crashMs: worstMs("crash") };
}

/** A fitted lease is mostly shorter than its profile allows. */
function withLeaseOf(topology: Topology, { fitted }: DataStoreView): Topology {
  return fitted === undefined ? topology : { ...topology, profile: profileForLease(fitted.leaseMs) };
}

/** `lost`: one region, or all that fail together. */
export function outlookWithout(
  topology: Topology,
  view: StatusView,
  lost: readonly RegionName[],
): RegionOutlook {
  const region = describeNames(lost);
  const isGone = lost.every((name) => isLost(view, name));
  const effects = [
    // Without a primary, an unresponsive member is of no use.
    ...view.dataStores.flatMap((store) =>
      isGone && store.primary === null
        ? []
        : ofStore(topology, view, store, lost, estimatesFor(withLeaseOf(topology, store)).silenceMs),
    ),
    ...ofServices(topology, view, lost),
    ...(isGone ? [] : ofVotes(topology, view, lost)),
  ];
  if (effects.length === 0 && isGone)
    return { region, severity: "gone", writesWithinMs: null, effects: ["that region serves nothing now"] };
  const spans = effects.flatMap(({ withinMs }) => withinMs ?? []);
  const stops = effects.filter(({ severity }) => severity === "down");
  return {
    region,
    ...(stops.length > 0 && stops.every(({ needsApproval }) => needsApproval) && { needsApproval: true }),
    severity:
      severities.findLast((severity) => effects.some((effect) => effect.severity === severity)) ?? "fine",
    writesWithinMs: spans.length === 0 ? null : Math.max(...spans),
    // The worst first.
    effects: effects
      .toSorted((a, b) => severities.indexOf(b.severity) - severities.indexOf(a.severity))
      .map(({ text }) => text),
  };
}

/** Whether the region's agent has reported before, and is now silent. */
function isLost({ regions }: StatusView, region: RegionName): boolean {
  return regions.some((one) => one.name === region && livenessOf(one) === "silent");
}

function ofStore(
  topology: Topology,
  view: StatusView,
  store: DataStoreView,
  lost: readonly RegionName[],
  recoverMs: SpanMs,
): readonly Effect[] {
  const { name, primary, takeover, members, durable, partOf } = store;
  if (partOf !== undefined) {
    if (!primary || !lost.includes(primary.region) || !takeover) return [];
    const isLeft = (one: DataStoreView) =>
      one.partOf === partOf && one.primary && !lost.includes(one.primary.region);
    if (takeover.region === null || !lost.includes(takeover.region))
      return [{ severity: takeover.needs === "nothing" ? "fine" : "down", text: takeover.text }];
    return view.dataStores.some(isLeft)
      ? [{ severity: "fine", text: `other regions continue to accept writes to ${partOf}` }]
      : [{ severity: "down", text: `no other region accepts writes to ${partOf}` }];
  }
  if (primary === null) {
    const isCopy = members.some(({ region, role }) => lost.includes(region) && role === "standby");
    const isManaged = store.phase !== "none" && store.phase !== "released";
    if (isManaged && ofVotes(topology, view, lost).length > 0)
      return [{ severity: "down", text: `writes to ${name} stay stopped until a region is back` }];
    return isManaged && isCopy
      ? [{ severity: "worse", text: `${name} would lose a standby that may take over` }]
      : [];
  }
  if (takeover === undefined) return [];
  const copies = memberAndWalCopyViews(store);
  const wanted = topology.dataStores.find((one) => one.name === name);
  if (!wanted) return ofExternalStore(topology, store, lost);
  // Only other regions protect against the loss of one. Where commits survive a zone, all standbys there do.
  const protects = (copy: MemberView) =>
    copy.region !== primary.region && (wanted.survive !== undefined || durable.standbys.includes(copy.name));
  const left = copies.filter((copy) => !lost.includes(copy.region) && copy.streaming && protects(copy));
  if (lost.includes(primary.region)) {
    if (takeover.needs !== "nothing")
      return [
        {
          severity: "down",
          text: `writes to ${name} stop: ${takeover.text}`,
          needsApproval: takeover.needs === "approval" && lost.length === 1,
        },
      ];
    // `takeover` covers the loss of only one region. Any `needed` of the other standbys together have every
    // acknowledged write.
    const needed = wanted.survive ? 1 : Math.max(1, sealsNeeded(durable));
    if (lost.length > 1 && (left.length < needed || ofVotes(topology, view, lost).length > 0))
      return [{ severity: "down", text: `writes to ${name} stop until one of these regions is back` }];
    return [
      {
        severity: "pause",
        text: `writes to ${name} pause: ${takeover.text}`,
        withinMs: store.survival?.at(-1)?.downtimeMs ?? Math.max(recoverMs, takeover.replayMs ?? 0),
      },
    ];
  }
  const had = copies.some((copy) => lost.includes(copy.region) && protects(copy));
  const isAsynchronous = wanted.replication === "asynchronous";
  if (!had || left.length >= (isAsynchronous || wanted.survive ? 1 : wanted.acknowledgements)) return [];
  // The primary cannot continue without the control store.
  const atBest = ofVotes(topology, view, lost).some(({ severity }) => severity === "down") ? "at best " : "";
  if (atBest && losesStore(topology, view, lost)) return [];
  return wanted.strict
    ? [{ severity: "down", text: `writes to ${name} wait until another standby streams` }]
    : [
        {
          severity: "worse",
          text: `${atBest}${name} continues in ${primary.region} alone, without a standby elsewhere`,
        },
      ];
}

function ofExternalStore(
  { externalStores }: Topology,
  { name, primary, takeover, members }: DataStoreView,
  lost: readonly RegionName[],
): readonly Effect[] {
  const replicas = members.filter(({ streaming }) => streaming);
  const hasReplica = replicas.some(({ region }) => !lost.includes(region));
  if (!lost.includes(primary?.region ?? ""))
    return hasReplica || replicas.length === 0
      ? []
      : [{ severity: "worse", text: `${name} continues in ${primary?.region} without a replica` }];
  if (!hasReplica) return [{ severity: "down", text: `writes to ${name} stop: no replica is left` }];
  if (takeover?.needs !== "nothing")
    return [
      {
        severity: "down",
        text: `writes to ${name} stop: ${takeover?.text}`,
        needsApproval: takeover?.needs === "approval",
      },
    ];
  const withinMs = externalFailoverMs(externalStores, name) ?? 0;
  return [{ severity: "pause", text: `writes to ${name} pause: ${takeover.text}`, withinMs }];
}

function ofServices(
  topology: Topology,
  { services, regions, dataStores }: Pick<StatusView, "services" | "regions" | "dataStores">,
  lost: readonly RegionName[],
): readonly Effect[] {
  const isDownIn = ({ down = [] }: ServiceView, region: RegionName) =>
    down.some((place) => place.region === region);
  // A service that is already down there has no traffic to move.
  const here = services.filter((service) =>
    lost.some((region) => service.targets.includes(region) && !isDownIn(service, region)),
  );
  // DRAIN-1: drained regions serve again when no other region can.
  const isDrained = (region: RegionName, service: string) =>
    regions.some(
      ({ name, state, agentAlive, drains = [] }) =>
        name === region &&
        agentAlive &&
        (state === "drained" || drains.some((one) => one.service === service)),
    );
  // A `primary-only` service goes where its data store goes. If no member can take over, the data store's effect says so.
  const mayTakeOver = (region: RegionName, store: string | undefined) => {
    const { takeover, members = [] } = dataStores.find(({ name }) => name === store) ?? {};
    const next = takeover?.region;
    return next && !lost.includes(next) ? region === next : members.some((one) => one.region === region);
  };
  const reserveOf = ({ name }: ServiceView) =>
    topology.services
      .filter((one) => one.name === name)
      .flatMap((one) =>
        one.endpoints
          .filter((at) => at.weight > 0 && one.allow.includes(at.region))
          .map(({ region }) => region)
          .filter((region) =>
            isPrimaryOnly(one) ? mayTakeOver(region, one.dataStores[0]) : isDrained(region, name),
          ),
      );
  const hasOther = (service: ServiceView) =>
    [...service.targets, ...reserveOf(service)].some(
      (region) => !lost.includes(region) && !isDownIn(service, region),
    );
  const ending = here.filter((service) => !hasOther(service)).map(({ name }) => name);
  const moving = here.filter(hasOther).map(({ name }) => name);
  const effects: Effect[] = [];
  if (ending.length > 0)
    effects.push({
      severity: "down",
      text: `${describeNames(ending)} would be down in all regions`,
    });
  if (moving.length > 0)
    effects.push({ severity: "fine", text: `requests to ${describeNames(moving)} go to other regions` });
  const short = missingCapacity(topology, services, lost);
  if (short) effects.push({ severity: "worse", text: short });
  return effects;
}

export function missingCapacity(
  { services, regions }: Topology,
  views: readonly ServiceView[],
  lost: readonly RegionName[],
): string | null {
  const targets = new Map(
    views.map((view) => [view.name, view.targets.filter((region) => !lost.includes(region))]),
  );
  const demands = services.flatMap(({ name, demandRps }) => {
    const left = targets.get(name) ?? [];
    return demandRps > 0 && left.length > 0 ? [{ service: name, rps: demandRps, regions: left }] : [];
  });
  const capacity = new Map(
    regions.filter(({ name }) => !lost.includes(name)).map(({ name, capacityRps }) => [name, capacityRps]),
  );
  const short = shortage(demands, capacity);
  if (short === null) return null;
  return `${short.regions.join(" and ")} can carry ${short.capacityRps} of ${short.demandRps} requests a second: ${describeNames(short.services)} would be degraded or refused in part`;
}

/** Losing a second region would leave no quorum for decisions, so the first loss deserves a warning. */
function ofVotes(topology: Topology, view: StatusView, lost: readonly RegionName[]): readonly Effect[] {
  const voters = votingRegions(topology).map(({ name }) => name);
  const alive = view.regions.filter(
    ({ name, agentAlive, isHidden, isGone }) =>
      voters.includes(name) && ((agentAlive && !isGone) || isHidden === true) && !lost.includes(name),
  );
  if (!voters.some((name) => lost.includes(name)) || alive.length >= majorityOf(voters)) return [];
  const left = `${alive.length} of ${voters.length} agents are left, too few to agree on a failover`;
  if (topology.store.kind !== "etcd") return [{ severity: "worse", text: left }];
  const text = losesStore(topology, view, lost)
    ? `${left}, and writes stop with the control store`
    : `${left}, and writes stop if the control store runs on the same hosts`;
  return [{ severity: "down", text }];
}

/** Whether too few control store members would remain. Members are matched to hosts by address. */
function losesStore({ store }: Topology, view: StatusView, lost: readonly RegionName[]): boolean {
  if (store.kind !== "etcd") return false;
  const isLeft = (url: string) => {
    const beside = hostViews(view).filter(({ agent }) => hostIn(agent) === hostIn(url));
    return (
      beside.length === 0 ||
      beside.some((host) => !lost.includes(host.region) && livenessOf(host) !== "silent")
    );
  };
  return store.endpoints.filter(isLeft).length < majorityOf(store.endpoints);
}
