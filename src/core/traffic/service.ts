/**
 * Finds the service of a request by its host and path. The edge changes neither.
 *
 * A service with routes gets the requests that they match. A service without routes gets requests whose host
 * equals its name. It also gets a request that matches no route if it is the only service, or if its name is
 * the first label of the host or the first segment of the path.
 */
import type { ServiceName } from "../model/id.ts";
import type { Service } from "../model/topology.ts";
import {
  hasPrefix,
  matchesRoute,
  parentSegment,
  type Routed,
  routesInOrder,
} from "../model/traffic/routes.ts";
import { hostName } from "./sovereignty.ts";

/** Returns null if no service matches. */
export type ServiceFinder = (host: string, path: string) => ServiceName | null;

export function compileServiceFinder(services: readonly Routed[]): ServiceFinder {
  const withoutRoutes = new Set(services.flatMap(({ name, routes }) => (routes ? [] : [name])));
  const soleService = services.length === 1 ? ([...withoutRoutes][0] ?? null) : null;
  const byName: ServiceFinder = (host, path) => {
    const label = /^[^.:]*/.exec(host)?.[0].toLowerCase() ?? "";
    if (withoutRoutes.has(label)) return label;
    const segment = /^\/([^/?#]*)/.exec(path)?.[1] ?? "";
    return withoutRoutes.has(segment) ? segment : soleService;
  };
  const routes = routesInOrder(services);
  if (routes.length === 0) return byName;
  const exact = Map.groupBy(routes, ({ host }) => host);
  const wildcardRoutes = routes.filter(({ host = "*" }) => host.startsWith("*"));
  return (requestHost, path) => {
    const name = hostName(requestHost);
    const route = exact.get(name)?.find(({ prefix }) => hasPrefix(path, prefix));
    if (route) return route.service;
    if (withoutRoutes.has(name)) return name;
    const wildcardRoute = wildcardRoutes.find((wildcard) => matchesRoute(wildcard, name, path));
    return wildcardRoute?.service ?? byName(requestHost, path);
  };
}

/** Whether a client outside the internal networks may send this request to the service. */
export function isPublicRequest(
  { isInternal, routes }: Omit<Routed, "name">,
  host: string,
  path: string,
): boolean {
  if (!isInternal) return true;
  const name = hostName(host);
  return (
    !parentSegment.test(path) &&
    (routes ?? []).some((route) => route.isPublic && matchesRoute(route, name, path))
  );
}

/**
 * Returns a service without routes that would lose requests in `next`, or null. Its synthetic checks serve as
 * sample requests.
 */
export function serviceLosingRequests(
  before: readonly Service[],
  next: readonly Service[],
): ServiceName | null {
  const [findBefore, findNext] = [compileServiceFinder(before), compileServiceFinder(next)];
  const withoutRoutes = new Set(before.flatMap(({ name, routes }) => (routes ? [] : [name])));
  const wildcards = routesInOrder(next).flatMap(({ host }) => (host?.startsWith("*") ? [host] : []));
  const affected = next.find(({ name, routes, journeys }) => {
    if (routes || !withoutRoutes.has(name)) return false;
    const steps = journeys.flatMap((journey) => journey.steps);
    const requests = [
      ...steps.map(({ path, headers }) => ({ host: headers.host ?? headers.Host ?? "", path })),
      ...["*.invalid", ...wildcards].map((host) => ({ host: host.replace("*", name), path: "/" })),
      { host: "", path: `/${name}` },
      // Without synthetic checks, the users of the only service may use any address.
      ...(steps.length === 0 ? [{ host: "", path: "/" }] : []),
    ];
    return requests.some(
      ({ host, path }) => findBefore(host, path) === name && findNext(host, path) !== name,
    );
  });
  return affected?.name ?? null;
}
