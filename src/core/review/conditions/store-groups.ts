/** Diagnoses primaries that belong together, but are in different regions. */
import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import { describeNames } from "../../model/primitives/describe.ts";
import type { StatusView } from "../../model/status.ts";

export function storeGroupConditions({
  storeGroups = [],
  dataStores,
  requests,
}: StatusView): readonly Diagnostic[] {
  return storeGroups.flatMap(({ dataStores: names, roundTripMs, regions: [target] }) => {
    const stores = dataStores.filter(({ name }) => names.includes(name));
    const isMoving = stores.some(
      ({ name, primary }) => !primary || requests.some(({ dataStore }) => dataStore === name),
    );
    const byRegion = [...Map.groupBy(stores, ({ primary }) => primary?.region)];
    if (isMoving || byRegion.length < 2) return [];
    const [first = ""] = names;
    const where = byRegion.map(
      ([region, here]) => `${describeNames(here.map(({ name }) => name))} in ${region}`,
    );
    const delay =
      roundTripMs === 0 ? "" : `each call between their services can take ${roundTripMs} ms longer, and `;
    return diagnostic(
      "primaries-split",
      first,
      "warning",
      `primaries that belong together are apart (${where.join(", ")}), so ${delay}the loss of any of these regions interrupts all their users`,
      target === undefined
        ? "no region has a streaming standby of each yet; restore one, and this line shows the command"
        : `holdfast switchover ${first} --together --to ${target}`,
      { roundTripMs },
    );
  });
}
