/** Decides what `holdfast switchover --together` moves, and where. */
import type { RegionName, StoreName } from "../core/model/id.ts";
import type { StatusView } from "../core/model/status.ts";
import { exit, fail } from "./exit.ts";

export interface GroupMove {
  readonly to: RegionName;
  /** The data stores whose primary is elsewhere. */
  readonly dataStores: readonly StoreName[];
}

/** Fails before anything moves unless the region can take every primary. Without `to`, split primaries are joined, and others leave their region. */
export function planGroupMove(
  view: StatusView,
  named: StoreName | undefined,
  to: RegionName | undefined,
): GroupMove {
  if (named !== undefined && !view.dataStores.some(({ name }) => name === named))
    fail(`the topology has no data store ${named}`, exit.usage);
  if (to !== undefined && !view.regions.some(({ name }) => name === to))
    fail(
      `with --together, --to must be a region: ${view.regions.map(({ name }) => name).join(", ")}`,
      exit.usage,
    );
  const groups = (view.storeGroups ?? []).filter(
    ({ dataStores }) => named === undefined || dataStores.includes(named),
  );
  const [group, another] = groups;
  if (!group)
    fail(
      `no required call connects ${named ?? "a data store"} to another one: declare "calls" of the services, or omit --together`,
      exit.usage,
    );
  if (another)
    fail(
      `name a data store of one group: ${groups.map(({ dataStores }) => dataStores.join(" with ")).join("; ")}`,
      exit.usage,
    );
  const stores = view.dataStores.filter(({ name }) => group.dataStores.includes(name));
  const outside = (region: RegionName) =>
    stores.flatMap(({ name, primary }) => (primary?.region === region ? [] : name));
  const target = group.regions.find((region) =>
    to === undefined ? 0 < outside(region).length : region === to,
  );
  if (target === undefined)
    fail(
      `nothing was changed: ${to === undefined ? "no other region can" : `${to} cannot`} take the primaries of ${group.dataStores.join(", ")} now. That needs a streaming, promotable standby of each, and no drain: see "holdfast status"`,
      exit.refused,
    );
  return { to: target, dataStores: outside(target) };
}
