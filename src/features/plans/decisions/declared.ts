/** A witness signs runs too. So a run alone must not make a host send a file, call a URL or query the database. */
import type { Condition, StepAction } from "../../../core/model/plan.ts";
import type { Topology } from "../../../core/model/topology.ts";

export const undeclaredReason =
  "the running topology does not have this request or query: start the plan again";

export function isDeclared({ plans, dataStores }: Topology, step: StepAction | Condition): boolean {
  if (step.kind === "request" || step.kind === "prometheus") return contains(plans, step);
  if (step.kind !== "rows") return true;
  return contains([plans, dataStores.map(({ checks }) => checks)], { query: step.query });
}

function contains(value: unknown, fields: object): boolean {
  if (typeof value !== "object" || value === null) return false;
  const own = new Map(Object.entries(value));
  return (
    Object.entries(fields).every(
      ([name, field]) => JSON.stringify(own.get(name)) === JSON.stringify(field),
    ) || [...own.values()].some((inner) => contains(inner, fields))
  );
}
