/** Which archive a restore means. Each region's part of an active-active data store has an archive of its own, with the rows of all regions. */
import type { DataStore } from "../model/topology.ts";

/**
 * Data stores with an archive that `name` can mean. Of several parts it is the first one, or the first that
 * has the destination `from`.
 */
export function archivedStores(
  all: readonly DataStore[],
  name: string | undefined,
  from: string | undefined,
): readonly DataStore[] {
  const named = all.filter(
    (store) =>
      store.archive !== undefined && (name === undefined || [store.name, store.shared?.of].includes(name)),
  );
  return named.filter((store) => {
    const parts = named.filter(({ shared }) => shared !== undefined && shared.of === store.shared?.of);
    const withPlace = parts.find(({ archive }) => archive?.places.some((place) => place.name === from));
    return store === (withPlace ?? parts[0] ?? store);
  });
}
