/** Starts and ends drains of a region, or of one service in it (ORDER-1, ORDER-2). */

import { decideDrain } from "../../core/machine/drains.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { hostsIn } from "../../core/model/hosts.ts";
import type { RegionName } from "../../core/model/id.ts";
import { withOrder } from "../../core/model/order.ts";
import { recordKeys } from "../../core/model/record.ts";
import { isHostScope, isInScope, regionOfScope, scopeOf } from "../../core/model/scope.ts";
import type { DrainBody, Problem } from "../../core/model/status.ts";
import { membersAndWalCopy } from "../../core/model/topology.ts";
import {
  activeHoldsAfter,
  type DrainOrder,
  type DrainRecord,
  describeHolds,
  drainName,
  holdOf,
  isActiveDrain,
  type Maintenance,
  repeatedWithinMs,
} from "../../core/model/traffic/drain.ts";
import { problem } from "../../runtime/problem.ts";
import type { StorePorts, Update } from "../../runtime/writes.ts";
import { holdsMax, withHolds } from "./holds.ts";
import { placeOrder } from "./orders.ts";
import { drainRecord } from "./record.ts";

export function orderDrain(
  ports: StorePorts,
  state: AgentState,
  region: RegionName,
  body: DrainBody,
  signal: AbortSignal,
  owner = "",
): Promise<Update<DrainRecord>> {
  const key = recordKeys.drain(drainName({ region, service: body.service }));
  return placeOrder<DrainRecord>(ports, key, drainRecord, signal, (before, at) =>
    withDrainOrder(before, state, region, body, at, owner),
  );
}

const invalid = (detail: string) => problem("HOLDFAST_REQUEST_INVALID", detail);
const refusal = (detail: string) => problem("HOLDFAST_DRAIN_REFUSED", detail);

/** Returns the problem that prevents the drain, or null. */
export function whyNoDrain(
  state: AgentState,
  region: RegionName,
  body: DrainBody,
  owner?: string,
): Problem | null {
  const { topology, drains = {} } = state;
  const { service, percent } = body;
  const found = topology.regions.find(({ name }) => name === regionOfScope(region));
  const serving = topology.regions.filter(({ role }) => role !== "witness").map(({ name }) => name);
  // A witness serves no requests, but can be put into maintenance, where it counts as absent.
  if (found?.role === "witness" && !body.maintenance)
    return invalid(`${region} only votes and serves no requests; regions that serve: ${serving.join(", ")}`);
  // A drain can still be ended after its region or service has left the topology.
  const known = drains[drainName({ region, service })]?.record;
  const isKnown = known !== undefined && isActiveDrain(known.order);
  if (percent === 0 && isKnown) return whyNotEnded(region, body, known.order, owner);
  if (!found)
    return invalid(`no region ${region} in topology ${topology.name}; known regions: ${serving.join(", ")}`);
  if (isHostScope(region)) {
    const hosts = hostsIn(topology, found.name).map(({ name }) =>
      scopeOf({ region: found.name, hostName: name }),
    );
    if (!hosts.includes(region))
      return invalid(`no host ${region}; known hosts: ${hosts.join(", ") || found.name}`);
    if (!body.maintenance)
      return invalid(`requests are drained by region; for one host, use "holdfast maintenance ${region}"`);
  }
  if (service !== null) {
    const there = topology.services.filter(({ endpoints }) =>
      endpoints.some((each) => each.region === region),
    );
    if (!there.some(({ name }) => name === service))
      return invalid(
        `no service ${service} in ${region}; services there: ${there.map(({ name }) => name).join(", ") || "none"}`,
      );
  }
  if (percent === 0)
    return refusal(service === null ? `${region} is not drained` : `${service} is not drained in ${region}`);
  if (known?.order.maintenance && isKnown && !body.maintenance)
    return refusal(
      `${region} is in maintenance, and gets no requests; "holdfast maintenance ${region} --end" ends that`,
    );
  if (body.version !== undefined) return whyNoTrial(state, region, body, isKnown ? known.order : undefined);
  const strict = topology.dataStores.find(
    (store) =>
      store.strict &&
      membersAndWalCopy(store).filter((copy) => !isInScope(region, copy)).length <= store.acknowledgements,
  );
  if (body.alone && strict)
    return refusal(
      `${strict.name} is strict: its writes would wait until ${region} is back; allow them without a standby (strict: false) before the hosts are switched off`,
    );
  const decision = decideDrain(state, { region, service, percent, number: 0 });
  if (decision.kind === "drain") return null;
  const most = decision.percentMax > 0 ? `; ${decision.percentMax} percent would fit` : "";
  return refusal(
    `cannot drain ${service === null ? region : `${service} in ${region}`}: ${decision.because}${most}`,
  );
}

/** `existing` is the order that the trial would replace. */
function whyNoTrial(
  state: AgentState,
  region: RegionName,
  { service, version }: DrainBody,
  existing: DrainOrder | undefined,
): Problem | null {
  const { endpoints = [], versions = [] } =
    state.topology.services.find(({ name }) => name === service) ?? {};
  const there = [...endpoints, ...versions].filter((one) => one.region === region);
  if (!there.some((one) => one.version === version))
    return invalid(
      `no version ${version} of ${service} in ${region}; versions there: ${there.flatMap((one) => one.version ?? []).join(", ") || "no endpoint has a version"}`,
    );
  if (existing?.version !== undefined && existing.version !== version && existing.percent === 100)
    return refusal(
      `all requests to ${service} in ${region} go to version ${existing.version}, and this drain would send the undrained requests back to the previous version: first make ${existing.version} the first endpoint of ${region} in holdfast.yaml, apply that, and run "holdfast traffic undrain ${region} --service ${service}"`,
    );
  const [router] = state.topology.routers ?? [];
  if (router) return refusal(`${router.name} cannot share requests between two versions`);
  return null;
}

function whyNotEnded(region: RegionName, body: DrainBody, order: DrainOrder, owner?: string): Problem | null {
  if (!order.maintenance || body.maintenance) return null;
  if (order.holds?.some((hold) => hold.owner === owner && !hold.isMaintenance)) return null;
  return refusal(
    `${region} is in maintenance since ${new Date(order.at).toISOString()} (${order.by}: ${order.why}); end that with "holdfast maintenance ${region} --end"`,
  );
}

/** Returns a string if nothing must be written. */
function withDrainOrder(
  before: DrainRecord | null,
  state: AgentState,
  region: RegionName,
  body: DrainBody,
  at: number,
  owner: string,
): DrainRecord | string {
  const { service, percent, by, why, version } = body;
  const last = before && isActiveDrain(before.order) ? before.order : undefined;
  const others = last?.holds?.filter((hold) => hold.owner !== owner) ?? [];
  const holds = percent === 0 ? activeHoldsAfter(last, owner) : [...others, holdOf(body, owner, at)];
  if (percent === 0 ? holds.length === last?.holds?.length : version !== undefined && 0 < others.length)
    return `it is drained, and ${describeHolds(others)}`;
  if (holdsMax < holds.length) return `it has ${holdsMax} holds already`;
  const because = percent === 0 ? `${by} ended the drain` : `${by} ordered ${percent} percent`;
  const number = (before?.order.number ?? 0) + 1;
  const plain = { number, percent, by, why, at, forMs: percent === 0 ? 0 : body.forMs, ended: null };
  const released = [
    ...(last ? (last.released ?? []) : lastHolders(before?.order, at)).filter((one) => one !== owner),
    ...(percent === 0 ? [owner] : []),
  ];
  const isHolder = last?.holds?.some((hold) => hold.owner === owner);
  const order: DrainOrder =
    holds.length === 0
      ? { ...plain, ended: { at, because }, ...(isHolder && { released: [owner] }) }
      : percent > 0 && version !== undefined
        ? { ...plain, version }
        : withHolds({ ...plain, maintenance: maintenanceOf(before, state, region), released }, holds);
  return before === null
    ? { schema: 1, region, service, order, before: [] }
    : withOrder(before, order, because);
}

/** Those whose hold was the last of a drain that has just ended. They may still repeat the command that ends it. */
function lastHolders(order: DrainOrder | undefined, now: number): readonly string[] {
  if (!order?.ended || order.ended.at + repeatedWithinMs < now) return [];
  return (order.holds?.map(({ owner }) => owner) ?? order.released ?? []).filter((owner) => owner !== "");
}

/** Records the data stores whose primary is here. A repeated order keeps those of the first. */
function maintenanceOf(before: DrainRecord | null, state: AgentState, region: RegionName): Maintenance {
  const known = before !== null && isActiveDrain(before.order) ? (before.order.maintenance?.led ?? []) : [];
  const now = Object.values(state.dataStores).flatMap(({ dataStore, lease }) => {
    const { phase, holder = "" } = lease?.record ?? {};
    const isHere = dataStore.members.some((one) => one.name === holder && isInScope(region, one));
    return phase === "committed" && isHere ? [dataStore.name] : [];
  });
  return { led: [...new Set([...known, ...now])] };
}
