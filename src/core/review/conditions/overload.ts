/** Diagnoses services whose edges refuse requests, because clients ask for more than the instances can serve. */
import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import { describeNames } from "../../model/primitives/describe.ts";
import type { StatusView } from "../../model/status.ts";
import { sumOverloads } from "../../model/traffic/overload.ts";

/** The default `errorRate` of traffic failover. */
const pagesFromShare = 0.05;

export function overloadConditions({ traffic, services }: StatusView): readonly Diagnostic[] {
  return [...Map.groupBy(traffic?.overloaded ?? [], ({ service }) => service)].map(([service, reports]) => {
    const { demand, refused, served } = sumOverloads(reports);
    const capacity = Object.values(served).reduce((sum, rate) => sum + rate, 0);
    const refusedShare = refused / Math.max(refused, demand, 1);
    const regions = Object.keys(served).toSorted();
    const where = regions.length === 0 ? "" : ` in ${describeNames(regions)}`;
    const canWait = services.some((one) => one.name === service && one.canWait);
    return diagnostic(
      "overloaded",
      service,
      pagesFromShare <= refusedShare && !canWait ? "error" : "warning",
      `${service} is overloaded${where}: clients send ${Math.round(demand)} requests a second with their retries, it serves ${Math.round(capacity)}, and edges refuse ${Math.round(100 * refusedShare)} %`,
      `add instances or workers, bring a lost region back, or reduce the load with holdfast traffic degrade; if it usually serves more, look for a slow database or dependency`,
      { demandRps: Math.round(demand), capacityRps: Math.round(capacity), refusedShare },
    );
  });
}
