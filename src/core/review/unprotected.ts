/** Risks that no grade of readiness covers, such as state that Holdfast neither replicates nor observes. */
import { movedState } from "../model/database/following-state.ts";
import { describeNames, describeSpan } from "../model/primitives/describe.ts";
import type { Unprotected } from "../model/review/readiness.ts";
import type { Topology } from "../model/topology.ts";

export function unprotectedIn({ dataStores }: Pick<Topology, "dataStores">): readonly Unprotected[] {
  const singletons = dataStores.flatMap((store) => (store.singletons ?? []).map(({ name }) => name));
  const following = dataStores.flatMap((store) => (store.followingState ?? []).map(({ name }) => name));
  const routes = dataStores
    .filter((store) => movedState(store).length === 0)
    .flatMap((store) => (store.tcpRoutes ?? []).map(({ name }) => ({ name, store })));
  return [
    {
      key: "local-files",
      text: `files and queues${following.length > 0 ? ` other than ${following.join(", ")}` : ""} that are on a service's own disk are lost with its region`,
      advice: "list them under followingState of a DataStore",
    },
    {
      key: "in-memory-sessions",
      text: "sessions in a service's memory are lost with its region",
      advice: "keep them in the database or in a signed cookie",
    },
    {
      key: "duplicated-jobs",
      text: `scheduled jobs${singletons.length > 0 ? ` other than ${singletons.join(", ")}` : ""} run once in every region that has them`,
      advice: "list them under singletons of a DataStore",
    },
    ...routes.map(({ name, store }) => ({
      key: `tcp-route/${store.name}/${name}`,
      text: `the servers behind the TCP route ${name} can lose writes when the primary of ${store.name} changes`,
      advice: "list them under followingState, so that a switchover waits for them",
    })),
    ...readsWithoutPrimary(dataStores),
  ];
}

/** Either choice has a cost, so neither lowers the grade. */
function readsWithoutPrimary(dataStores: Topology["dataStores"]): readonly Unprotected[] {
  const byMaxAge = Map.groupBy(
    dataStores.filter(({ shared }) => !shared),
    ({ readOnlyFallback }) => readOnlyFallback?.maxAgeMs ?? 0,
  );
  return [...byMaxAge].map(([maxAgeMs, stores]) => {
    const reads = `reads of ${describeNames(stores.map(({ name }) => name))}`;
    if (maxAgeMs === 0)
      return {
        key: "reads-without-primary",
        text: `${reads} fail while there is no primary, as in the last surviving region`,
        advice: "set readOnlyFallback if stale reads are acceptable",
      };
    return {
      key: `stale-reads/${stores[0]?.name}`,
      text: `${reads} can be up to ${describeSpan(maxAgeMs)} old while there is no primary`,
      advice: "remove readOnlyFallback if every read must be current",
    };
  });
}
