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
/** The agent must first have seen no need for this long. So neither its own restart nor a new installation runs the plan. */
const calmForMs: SpanMs = 10_000;
/** Agents notice a need at different times. A run that began this long before counts for it. */
const sameNeedMs: SpanMs = 30_000;

interface Need {
  /** The active region that no longer serves. */
  readonly region: RegionName;
  readonly why: string;
}

interface Watch {
  readonly standby: RegionName;
  readonly plan: string;
  isNeeded: boolean;
  changedAt: InstantMs;
  isArmed: boolean;
  due: DuePlan | null;
}

/** The result is to be called often. */
export function createStandbyWatch(
  topology: Topology,
  clock: ClockReadings,
  view: () => StatusView,
): () => readonly DuePlan[] {
  const watches = topology.regions.flatMap(({ name, standby }): Watch[] =>
    topology.mode === "auto" && standby?.plan !== undefined && standby.mode !== "archive"
      ? [
          {
            standby: name,
            plan: standby.plan,
            isNeeded: true,
            changedAt: clock.now(),
            isArmed: false,
            due: null,
          },
        ]
      : [],
  );
  let readAt = Number.NEGATIVE_INFINITY;

  const update = (watch: Watch, need: Need | null) => {
    if (watch.isNeeded !== (need !== null)) watch.changedAt = clock.now();
    watch.isNeeded = need !== null;
    const lastedMs = clock.now() - watch.changedAt;
    if (need === null) {
      watch.due = null;
      watch.isArmed ||= calmForMs <= lastedMs;
    } else if (watch.isArmed && neededAfterMs <= lastedMs) {
      watch.isArmed = false;
      const incident = `${watch.standby}-${Math.round(clock.wall())}`;
      watch.due = {
        ...need,
        plan: nameOfRun(topology, watch, need),
        incident,
        since: clock.wall() - sameNeedMs,
      };
    }
  };

  return () => {
    if (0 < watches.length && readAt + everyMs <= clock.now()) {
      readAt = clock.now();
      const status = view();
      if (status.routing !== null && !status.isStoreLost)
        for (const watch of watches) update(watch, needFor(topology, status, watch.standby));
    }
    return watches.flatMap(({ due }) => due ?? []);
  };
}

/** A plan that takes a region runs for the standby. With `afterFailover` it is written for the lost region. */
function nameOfRun(topology: Topology, { plan, standby }: Watch, { region }: Need): string {
  if (planNames(topology).includes(plan)) return plan;
  return `${plan} ${topology.plans?.find(({ name }) => name === plan)?.afterFailover ? region : standby}`;
}

function needFor(topology: Topology, view: StatusView, standby: RegionName): Need | null {
  for (const service of topology.services) {
    const regions = service.endpoints.flatMap(({ region, weight }) =>
      0 < weight && service.allow.includes(region) ? [region] : [],
    );
    const active = topology.regions.flatMap(({ name, role }) =>
      role === "active" && regions.includes(name) ? [name] : [],
    );
    const [first] = active;
    if (first === undefined || !regions.includes(standby) || isDrained(view, service, standby)) continue;
    const { down = [] } = view.services.find(({ name }) => name === service.name) ?? {};
    const isDown = (name: RegionName) => down.some(({ region }) => region === name);
    const whole = active.filter((name) => !isDown(name) && !isDrained(view, service, name));
    const region = active.find((name) => !whole.includes(name)) ?? first;
    if (whole.length === 0) return { region, why: `no active region takes all requests for ${service.name}` };
    if (hasPrimaryIn(view, service, standby))
      return { region, why: `a primary of ${service.name} is in ${standby}` };
    if (
      whole.length === 1 &&
      isDown(standby) &&
      view.traffic?.failing.some((one) => one.service === service.name)
    )
      return { region, why: `requests for ${service.name} fail in its last active region` };
  }
  return null;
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
