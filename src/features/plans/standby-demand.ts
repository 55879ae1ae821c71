/**
 * Starts the plan of a warm or pilot-light standby region when traffic needs that region, whatever the state of the database.
 *
 * Traffic needs it when it has a primary of one of its services, or when such a service has no active region left that takes all its
 * requests. A standby that is not running cannot be compared, so for it the errors in the last active region are enough.
 */
import type { RegionName } from "../../core/model/id.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Service, Topology } from "../../core/model/topology.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { DuePlan } from "./after-failover.ts";
import { planNames } from "./decisions/expand.ts";

const everyMs: SpanMs = 1000;
/** A need counts after this time, so that a restart of the service starts nothing. */
const neededAfterMs: SpanMs = 3000;
/** A need is new after this time without one. */
const quietPeriodMs: SpanMs = 10_000;
/**
 * Any other need, such as one found after an agent restart or in a new installation, counts after this time,
 * and only if requests fail.
 */
const inheritedAfterMs: SpanMs = 30_000;
/** An older run covers no further need, since the region may have been scaled down again. */
const runCoversMs: SpanMs = 3_600_000;
/** Agents notice a need at different times. A run that began this long before counts for it. */
const sameNeedMs: SpanMs = 30_000;

interface Need {
  /** The active region that no longer serves. */
  readonly region: RegionName;
  readonly why: string;
}

/** The need of one service for one standby. */
interface Watch {
  readonly service: Service;
  readonly standby: RegionName;
  readonly plan: string;
  isNeeded: boolean;
  changedAt: InstantMs;
  isArmed: boolean;
  /** When the last new need began. */
  beganAt: InstantMs;
  due: DuePlan | null;
}

/** Call the returned function frequently. */
export function createStandbyWatch(
  topology: Topology,
  clock: ClockReadings,
  view: () => StatusView,
): () => readonly DuePlan[] {
  const watches = watchesOf(topology, clock.now());
  let readAt = Number.NEGATIVE_INFINITY;

  /** One run covers all services that need the standby at the same time. */
  const dueFor = (watch: Watch, need: Need): DuePlan => {
    const needs = watches.filter(({ standby, isNeeded }) => isNeeded && standby === watch.standby);
    const neededMs = clock.now() - Math.min(...needs.map(({ beganAt }) => beganAt));
    return {
      ...need,
      plan: nameOfRun(topology, watch, need),
      incident: `${watch.standby}-${Math.round(clock.wall())}`,
      since: clock.wall() - Math.min(runCoversMs, neededMs + sameNeedMs),
    };
  };

  const update = (watch: Watch, status: StatusView) => {
    const need = needFor(topology, status, watch);
    if (watch.isNeeded !== (need !== null)) watch.changedAt = clock.now();
    watch.isNeeded = need !== null;
    const lastedMs = clock.now() - watch.changedAt;
    if (need === null) {
      watch.due = null;
      watch.isArmed ||= quietPeriodMs <= lastedMs;
      return;
    }
    if (watch.isArmed) watch.beganAt = watch.changedAt;
    const isDue = watch.isArmed
      ? neededAfterMs <= lastedMs
      : inheritedAfterMs <= lastedMs && isFailing(status, watch.service);
    if (!isDue) return;
    watch.isArmed = false;
    watch.due ??= dueFor(watch, need);
  };

  return () => {
    if (0 < watches.length && readAt + everyMs <= clock.now()) {
      readAt = clock.now();
      const status = view();
      if (status.routing !== null && !status.isStoreLost) for (const watch of watches) update(watch, status);
    }
    // A run for the latest need of a plan also covers its earlier ones.
    const all = watches.flatMap(({ due }) => due ?? []).sort((a, b) => a.since - b.since);
    return [...new Map(all.map((due) => [due.plan, due])).values()];
  };
}

function watchesOf({ mode, regions, services }: Topology, now: InstantMs): readonly Watch[] {
  return regions.flatMap(({ name, standby }) => {
    const plan = standby?.plan;
    if (mode !== "auto" || plan === undefined || standby?.mode === "archive") return [];
    return services.map((service) => ({
      service,
      standby: name,
      plan,
      isNeeded: true,
      changedAt: now,
      isArmed: false,
      beganAt: Number.NEGATIVE_INFINITY,
      due: null,
    }));
  });
}

/** A plan that takes a region runs for the standby. With `afterFailover` it is written for the lost region. */
function nameOfRun(topology: Topology, { plan, standby }: Watch, { region }: Need): string {
  if (planNames(topology).includes(plan)) return plan;
  return `${plan} ${topology.plans?.find(({ name }) => name === plan)?.afterFailover ? region : standby}`;
}

function needFor(topology: Topology, view: StatusView, { service, standby }: Watch): Need | null {
  const regions = service.endpoints.flatMap(({ region, weight }) =>
    0 < weight && service.allow.includes(region) ? [region] : [],
  );
  const active = topology.regions.flatMap(({ name, role }) =>
    role === "active" && regions.includes(name) ? [name] : [],
  );
  const [first] = active;
  if (first === undefined || !regions.includes(standby) || isDrained(view, service, standby)) return null;
  const { down = [] } = view.services.find(({ name }) => name === service.name) ?? {};
  const isDown = (name: RegionName) => down.some(({ region }) => region === name);
  const whole = active.filter((name) => !isDown(name) && !isDrained(view, service, name));
  const region = active.find((name) => !whole.includes(name)) ?? first;
  if (whole.length === 0) return { region, why: `no active region takes all requests for ${service.name}` };
  if (hasPrimaryIn(view, service, standby))
    return { region, why: `a primary of ${service.name} is in ${standby}` };
  if (whole.length === 1 && isDown(standby) && isFailing(view, service))
    return { region, why: `requests for ${service.name} fail in its last active region` };
  return null;
}

function isFailing({ traffic }: StatusView, { name }: Service): boolean {
  return traffic?.failing.some(({ service }) => service === name) ?? false;
}

function isDrained({ regions }: StatusView, { name }: Service, region: RegionName): boolean {
  const { drains = [] } = regions.find((one) => one.name === region) ?? {};
  return drains.some(
    ({ service, version, isOfHost }) => !isOfHost && version === undefined && (service ?? name) === name,
  );
}

function hasPrimaryIn({ dataStores }: StatusView, service: Service, region: RegionName): boolean {
  return dataStores.some(
    ({ name, primary }) => service.dataStores.includes(name) && primary?.region === region,
  );
}
