/** Writes the drains by which an agent evacuates a region and brings its traffic back, and collects the facts for their brakes. */

import { decideDrain, drainsOf } from "../../core/machine/drains.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { RegionName, ServiceName } from "../../core/model/id.ts";
import { withOrder } from "../../core/model/order.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Service } from "../../core/model/topology.ts";
import { type DrainOrder, type DrainRecord, drainName } from "../../core/model/traffic/drain.ts";
import type { AutomaticDrain } from "../../core/model/traffic/traffic-failover.ts";
import { needs } from "../../core/traffic/drain.ts";
import type { EvacuationLimitFacts } from "../../core/traffic/failover/evacuation.ts";
import { limitFactsFromHistory } from "../../core/traffic/failover/history.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import type { TrafficParts } from "./parts.ts";
import { type TrafficRecords, writeWithinMs } from "./records.ts";

export type DrainState = Pick<AgentState, "topology" | "routing" | "drains" | "agents">;

export interface DrainStep {
  readonly service: ServiceName;
  readonly region: RegionName;
  /** 0 ends the drain. */
  readonly percent: number;
  readonly why: string;
  readonly automatic: AutomaticDrain;
}

/** EVACUATE-3: it writes only over the record that `state` has, so it never replaces an order that it has not seen. */
export async function writeDrain(
  { store, clock, log, audit }: Pick<TrafficParts, "store" | "clock" | "log" | "audit">,
  state: DrainState,
  { service, region, percent, why, automatic }: DrainStep,
): Promise<void> {
  const name = drainName({ region, service });
  const before = state.drains?.[name];
  const [by, at] = [`agent ${automatic.owner}`, clock.wall()];
  const ended = percent === 0 ? { at, because: why } : null;
  const number = (before?.record.order.number ?? 0) + 1;
  const order: DrainOrder = { number, percent, by, why, at, forMs: 0, ended, automatic };
  const record: DrainRecord = before
    ? withOrder(before.record, order, why)
    : { schema: 1, region, service, order, before: [] };
  const signal = clock.timeout(writeWithinMs);
  const key = recordKeys.drain(name);
  const outcome = await writeUntilKnown(
    { store, clock },
    key,
    before?.revision ?? 0,
    JSON.stringify(record),
    signal,
  );
  if (outcome.kind !== "succeeded") return;
  const message = `traffic failover: ${region} gets ${100 - percent} % of its requests for ${service}`;
  log(percent === 100 ? "warning" : "info", message, { because: why });
  await audit?.({
    who: by,
    how: "rule",
    act: "drain",
    on: name,
    outcome: "done",
    why,
    epoch: 0,
    evidence: { percent, cause: automatic.cause },
  });
}

/** Why the other regions cannot take the traffic of a service, or an empty string if they can. */
export function whyNoEvacuation(
  state: DrainState,
  name: ServiceName,
  region: RegionName,
  clock: TrafficParts["clock"],
): string {
  const service = state.topology.services.find((one) => one.name === name);
  if (!service) return "";
  const facts = evacuationLimitFactsOf(
    state,
    { service, region, holdDownMs: 0 },
    { all: [], heardAt: 0 },
    clock,
  );
  return facts.isNeeded ? `some requests to ${name} may be served only in ${region}` : facts.shortage;
}

/** A move is recorded before its drain, which arrives within this time whatever the clocks say. */
const drainFollowsMs: SpanMs = 5000;

export function evacuationLimitFactsOf(
  state: DrainState,
  { service, region, holdDownMs }: { service: Service; region: RegionName; holdDownMs: SpanMs },
  { all: moves, heardAt }: ReturnType<TrafficRecords["moves"]>,
  clock: TrafficParts["clock"],
): Omit<EvacuationLimitFacts, "isSurge"> {
  const drain = { region, service: service.name, percent: 100, number: 0 };
  const decision = decideDrain(state, drain);
  const { regions = {}, services = {} } = state.routing.signed?.table ?? {};
  const isListed = (name: RegionName) => services[service.name]?.targets.some((one) => one.region === name);
  const health = Object.fromEntries(
    service.endpoints.map(({ region: name }) => [name, isListed(name) ? "up" : "down"] as const),
  );
  const facts = { drains: [...drainsOf(state), drain], regions, health: { [service.name]: health } };
  return {
    isNeeded: needs(service, region, facts),
    shortage: decision.kind === "refuse" ? decision.because : "",
    percentMax: decision.kind === "refuse" ? decision.percentMax : 100,
    ...limitFactsFromHistory({
      service: service.name,
      region,
      serving: service.endpoints.map((endpoint) => endpoint.region).filter(isListed),
      holdDownMs,
      drains: Object.values(state.drains ?? {}).map(({ record }) => record),
      moves,
      isLastMoveNew: clock.now() - heardAt < drainFollowsMs,
      wall: clock.wall(),
    }),
  };
}
