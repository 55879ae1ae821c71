/** The placement `primary-only`: a service that gets requests only beside the primary of its data store, such as one with files on disk. */

import type { MemberName } from "../model/id.ts";
import type { Endpoint, Service, Topology } from "../model/topology.ts";
import { hostOfUrl } from "../model/traffic/instances.ts";

export function isPrimaryOnly({ traffic }: Pick<Service, "traffic">): boolean {
  return traffic?.balance?.regions === "primary-only";
}

/** Whether a singleton runs the service, so that it does not respond on a standby's host. */
export function isRunAsSingleton({ dataStores }: Topology, service: Service): boolean {
  return dataStores.some(({ singletons = [] }) => singletons.some(({ serves }) => serves === service.name));
}

/** Removes all endpoints of a `primary-only` service but those beside `primary`. Without a primary, it has none. */
export function besidePrimary(
  { dataStores }: Topology,
  service: Service,
  primary: MemberName | undefined,
): Service {
  const members = dataStores.find(({ name }) => name === service.dataStores[0])?.members ?? [];
  const member = members.find(({ name }) => name === primary);
  const hasNeighbour = members.some((other) => other !== member && other.region === member?.region);
  const narrow = (endpoint: Endpoint): Endpoint[] => {
    if (endpoint.region !== member?.region) return [];
    // Two members in a region have two copies of the files, so only instances on the primary's own host may serve.
    const onHost = hasNeighbour
      ? endpoint.instances?.filter(({ url }) => hostOfUrl(url) === member.address.host)
      : undefined;
    return [onHost?.[0] ? { ...endpoint, url: onHost[0].url, instances: onHost } : endpoint];
  };
  return {
    ...service,
    endpoints: service.endpoints.flatMap(narrow),
    ...(service.versions && { versions: service.versions.flatMap(narrow) }),
  };
}
