/** The field `routes` of a service, and what it compiles to. */
import type { SyntheticCheckStep } from "../../model/topology.ts";
import { type HttpRoute, hasPrefix } from "../../model/traffic/routes.ts";
import { byDefault, list, object, optional } from "../decoding/shape.ts";
import { host } from "./traffic.ts";

const prefix = {
  kind: "text",
  pattern: "^/[A-Za-z0-9._~%@:+=/-]{0,255}$",
  expected: "the beginning of a path, without a query or wildcards",
  example: "/api",
} as const;

export const routesField = optional(
  list(
    object({
      host: optional(host, "Requested host; `*.example.com` for all hosts below it. Absent: any."),
      path: byDefault(prefix, "/", "Beginning of the path, in whole segments. It is not removed."),
      public: optional(
        { kind: "boolean" },
        "Whether every client may use this route of an `internal` service.",
      ),
    }),
    1,
  ),
  "The requests that the service receives ([guide](../guide/load-balancing.md#host-names-and-paths)). Absent: a single service receives all requests; each of several receives those with its name as the first label of the host or the first segment of the path.",
);

export function assembleRoute(route: {
  readonly host?: string | null | undefined;
  readonly path: string;
  readonly public?: boolean | null | undefined;
}): HttpRoute {
  return {
    ...(route.host && { host: route.host }),
    prefix: route.path.replace(/\/+$/, ""),
    ...(route.public && { isPublic: true }),
  };
}

/** A host by which these routes select a request for `path`, if they need one. */
export function routedHost(path: string, routes: readonly HttpRoute[] = []): string | undefined {
  return routes.find(({ prefix }) => hasPrefix(path, prefix))?.host?.replace("*", "holdfast-check");
}

/** A synthetic check enters through an edge, so it needs a host that selects its service. */
export function withRoutedHost(
  step: SyntheticCheckStep,
  routes: readonly HttpRoute[] = [],
): SyntheticCheckStep {
  const name = routedHost(step.path, routes);
  if (name === undefined || Object.keys(step.headers).some((key) => key.toLowerCase() === "host"))
    return step;
  return { ...step, headers: { ...step.headers, host: name } };
}
