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

/** null: no service. */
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
 * The service that gets every request only because it is alone, and would lose them in `next`; null: there is none. Journeys stand for
 * its users, so it loses nothing if all of them select it by its name.
 */
export function serviceLosingRequests(
  before: readonly Service[],
  next: readonly Service[],
): ServiceName | null {
  const [only] = before;
  if (only === undefined || 1 < before.length || only.routes || next.length < 2) return null;
  if (!next.some(({ name, routes }) => name === only.name && !routes)) return null;
  const find = compileServiceFinder(next);
  const selected = only.journeys.flatMap(({ steps }) =>
    steps.map(({ path, headers }) => find(headers.host ?? headers.Host ?? "", path)),
  );
  return 0 < selected.length && selected.every((name) => name === only.name) ? null : only.name;
}
