/** Finds the limits that the topology would lower in an adopted database. `init` may have chosen them without knowing of it. */
import type { Obstacle, Survey } from "../../adapters/adapters.ts";
import type { DataStore } from "../../core/model/topology.ts";

export function loweredLimits(
  { settings }: Pick<Survey, "settings">,
  store: Pick<DataStore, "name" | "settings">,
): readonly Obstacle[] {
  return settings
    .filter(({ name, value }) => name === "max_connections" && Number(store.settings?.[name]) < Number(value))
    .map(({ name, value }) => ({
      what: `${name} would fall from ${value} to ${store.settings?.[name]}, and clients might be refused: remove it from spec.settings of ${store.name}; you can lower it after the adoption`,
      command: "holdfast config apply",
    }));
}
