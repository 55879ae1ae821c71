/** The host names and path prefixes by which requests select a service, and their precedence, which is that of a Kubernetes Ingress. */
import type { ServiceName } from "../id.ts";

export interface HttpRoute {
  /** A name in lower case, or `*.` and a name for all names below it. If this field is absent, the route matches any host. */
  readonly host?: string | undefined;
  /** Whole path segments without a trailing slash. An empty prefix matches every path. */
  readonly prefix: string;
  /** Every client may use this route of an internal service. */
  readonly isPublic?: boolean | undefined;
}

export interface Routed {
  readonly name: ServiceName;
  /** If this field is absent, the service is selected by its name. */
  readonly routes?: readonly HttpRoute[] | undefined;
  readonly isInternal?: boolean | undefined;
}

/** The routes of all services. The first that matches decides: exact hosts, then wildcards, then any host; within each, the longest. */
export function routesInOrder(
  services: readonly Routed[],
): readonly (HttpRoute & { readonly service: ServiceName })[] {
  const rankOf = ({ host = "*" }: HttpRoute) =>
    host.startsWith("*") ? host.length : Number.MAX_SAFE_INTEGER;
  return services
    .flatMap(({ name, routes = [] }) => routes.map((route) => ({ ...route, service: name })))
    .sort((a, b) => rankOf(b) - rankOf(a) || b.prefix.length - a.prefix.length);
}

/** Whether `path`, which may include a query, starts with the whole segments of `prefix`. */
export function hasPrefix(path: string, prefix: string): boolean {
  return prefix === "" || (path.startsWith(prefix) && "/?#".includes(path.charAt(prefix.length)));
}

/** Whether the route matches a host name in lower case, and a path. */
export function matchesRoute({ host = "*", prefix }: HttpRoute, name: string, path: string): boolean {
  return (host.startsWith("*") ? name.endsWith(host.slice(1)) : name === host) && hasPrefix(path, prefix);
}

/** Whether clients outside the internal networks reach any part of the service. */
export function hasPublicPart({ isInternal, routes = [] }: Omit<Routed, "name">): boolean {
  return !isInternal || routes.some(({ isPublic }) => isPublic);
}

/** Any spelling of a `..` segment, by which a server would leave the prefix of a route. HAProxy uses the same expression. */
export const parentSegment = /^[^?]*([/\x5c]|%(25)*(2f|5c))([.]|%(25)*2e){2}/i;
