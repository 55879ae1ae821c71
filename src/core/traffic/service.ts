/**
 * Finds the service of a request by its host and path. The edge changes neither.
 *
 * A service with routes gets what they match. One without gets the requests whose whole host is its name, and of those that no route
 * matches: all if it is the only service, or else those with its name as the first label of the host or the first segment of the path.
 */
import type { ServiceName } from "../model/id.ts";
import { groupBy } from "../model/primitives/group-by.ts";
import type { Service } from "../model/topology.ts";
import { hasPrefix, type Routed, routesInOrder } from "../model/traffic/routes.ts";
import { hostName } from "./sovereignty.ts";

/** Returns null if no service matches. */
export type ServiceFinder = (host: string, path: string) => ServiceName | null;

export function compileServiceFinder(services: readonly Routed[]): ServiceFinder {
  const named = new Set(services.flatMap(({ name, routes }) => (routes ? [] : [name])));
  const only = services.length === 1 ? ([...named][0] ?? null) : null;
  const byName: ServiceFinder = (host, path) => {
    const label = /^[^.:]*/.exec(host)?.[0].toLowerCase() ?? "";
    if (named.has(label)) return label;
    const segment = /^\/([^/?#]*)/.exec(path)?.[1] ?? "";
    return named.has(segment) ? segment : only;
  };
  const routes = routesInOrder(services);
  if (routes.length === 0) return byName;
  const exact = groupBy(routes, ({ host }) => host);
  const others = routes.filter(({ host = "*" }) => host.startsWith("*"));
  return (asked, path) => {
    const name = hostName(asked);
    const route = exact.get(name)?.find(({ prefix }) => hasPrefix(path, prefix));
    if (route) return route.service;
    if (named.has(name)) return name;
    const other = others.find(
      ({ host = "*", prefix }) => name.endsWith(host.slice(1)) && hasPrefix(path, prefix),
    );
    return other?.service ?? byName(asked, path);
  };
}

/**
 * A service without routes that would lose requests in `next`, or null if there is none. Its journeys stand
 * for its users.
 */
export function serviceLosingRequests(
  before: readonly Service[],
  next: readonly Service[],
): ServiceName | null {
  const [findBefore, findNext] = [compileServiceFinder(before), compileServiceFinder(next)];
  const named = new Set(before.flatMap(({ name, routes }) => (routes ? [] : [name])));
  const wildcards = routesInOrder(next).flatMap(({ host }) => (host?.startsWith("*") ? [host] : []));
  const loser = next.find(({ name, routes, journeys }) => {
    if (routes || !named.has(name)) return false;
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
  return loser?.name ?? null;
}
