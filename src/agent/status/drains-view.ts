/** A region's drains as `holdfast status` shows them, and how far their routing table has propagated. */
import type { AgentState } from "../../core/machine/state.ts";
import type { HostName } from "../../core/model/id.ts";
import { isHostScope, type Scope } from "../../core/model/scope.ts";
import type { DrainView, RegionView } from "../../core/model/status.ts";
import { type DrainRecord, isActiveDrain } from "../../core/model/traffic/drain.ts";

export function viewDrains(state: AgentState, ...scopes: readonly Scope[]): Pick<RegionView, "drains"> {
  const drains = Object.values(state.drains ?? {})
    .filter(({ record }) => scopes.includes(record.region) && isActiveDrain(record.order))
    .map(({ record }) => viewDrain(state, record));
  return drains.length === 0 ? {} : { drains };
}

function viewDrain({ routing }: AgentState, { region, service, order }: DrainRecord): DrainView {
  const { ended: _, ...said } = order;
  const { regions = {}, services = {} } = routing.signed?.table ?? {};
  const isServed = (name: string) =>
    regions[region] !== "drained" && services[name]?.targets.some((target) => target.region === region);
  const affected = service === null ? Object.keys(services) : [service];
  const isPaused =
    order.version !== undefined &&
    order.percent < 100 &&
    !services[service ?? ""]?.targets.some((target) => target.region === region && target.isTrial);
  return {
    ...said,
    ...(isHostScope(region) && { isOfHost: true }),
    ...(isPaused && { isPaused }),
    service,
    staying: order.percent < 100 || order.version !== undefined ? [] : affected.filter(isServed),
  };
}

/** Regions of `alive` whose data planes do not have the newest table yet. */
export function regionsAwaitingTable(state: AgentState, alive: readonly HostName[]): readonly HostName[] {
  const { agents, routing, self } = state;
  const newest = routing.signed?.table.generation ?? 0;
  return alive.filter(
    (name) => (name === self ? routing.applied : (agents[name]?.record.applied ?? 0)) < newest,
  );
}
