/** Finds the limits that the topology would lower in an adopted database. `init` may have chosen them without knowing of it. */
import type { Survey } from "../../adapters/adapters.ts";
import type { DataStore } from "../../core/model/topology.ts";

export function loweredLimits(
  { settings }: Pick<Survey, "settings">,
  store: Pick<DataStore, "name" | "settings">,
): readonly string[] {
  return settings
    .filter(({ name, value }) => name === "max_connections" && Number(store.settings?.[name]) < Number(value))
    .map(
      ({ name, value }) =>
        `warning: ${name} falls from ${value} to ${store.settings?.[name]}, and clients may be refused: to keep it, remove it from spec.settings of ${store.name}, and run "holdfast config apply"`,
    );
}
