/**
 * A stored topology keeps the defaults of the release that stored it.
 *
 * Up to 0.9.0, a data store without `sessionContinuity` had it on. The text and the digest of such a topology are the same today, so
 * whatever stores the text also stores `defaults`. Without that field, the former default applies until a topology is applied again.
 */
import type { Topology } from "../topology.ts";

export interface StoredDefaults {
  /** The release whose defaults apply. Absent before 0.10.0, and if the topology omits no field whose default has changed. */
  readonly defaults?: string | undefined;
}

export function defaultsOf({ omitsContinuity }: Pick<Topology, "omitsContinuity">): StoredDefaults {
  return omitsContinuity ? { defaults: "0.10.0" } : {};
}

/** `topology` was compiled from the text that `stored` has. */
export function withStoredDefaults(topology: Topology, stored: StoredDefaults): Topology {
  const { omitsContinuity, ...rest } = topology;
  if (!omitsContinuity || stored.defaults !== undefined) return topology;
  const dataStores = topology.dataStores.map((store) => {
    const { sessionContinuity: _off, ...withContinuity } = store;
    return omitsContinuity.includes(store.name) ? withContinuity : store;
  });
  return { ...rest, dataStores };
}
