/** Chooses the edge through which synthetic checks run, and identifies checks that are safe to repeat. */

import { urlOf } from "./address.ts";
import { hostOf, regionOfHost } from "./hosts.ts";
import type { HostName } from "./id.ts";
import type { Edge, SyntheticCheck, Topology } from "./topology.ts";

/** Starts the `x-request-id` of a synthetic check, so that edges do not count it as a user's request. */
export const checkIdPrefix = "holdfast-check-";

type HttpEndpoint = { readonly edge: Edge; readonly url: string } | null;

/** The HTTP endpoint of this host's edge, or null if it has none. */
export function httpEndpointOf({ edges }: Topology, host: HostName): HttpEndpoint {
  const edge = edges.find((one) => one.http !== null && hostOf(one) === host);
  if (!edge?.http) return null;
  // If the edge listens on every address, use the host of its admin address.
  const isAny = edge.http.host === "0.0.0.0" || edge.http.host === "::";
  return { edge, url: urlOf(isAny ? { ...edge.http, host: edge.admin.host } : edge.http) };
}

/** A host without an edge, such as a witness, uses one in its region, or else in the first region that has one. */
export function nearestHttpEndpoint(topology: Topology, host: HostName): HttpEndpoint {
  const regions = [regionOfHost(topology, host), ...topology.regions.map(({ name }) => name)];
  const others = regions.flatMap((name) =>
    topology.edges.filter(({ region }) => region === name).map(hostOf),
  );
  return [host, ...others].map((name) => httpEndpointOf(topology, name)).find(Boolean) ?? null;
}

/** Whether the check uses only safe HTTP methods. */
export function isReadOnlyCheck({ steps }: SyntheticCheck): boolean {
  return steps.every(({ method }) => ["GET", "HEAD", "OPTIONS"].includes(method.toUpperCase()));
}

/** The problem of a step whose response has another status than expected. */
export function describeWrongStatus(status: number, expected: number): string {
  return `status ${status}, expected ${expected}`;
}

/** The status in a problem from `describeWrongStatus`, or null for any other. Agents exchange only that text. */
export function wrongStatusIn(problem: string): number | null {
  const status = /: status (\d{3}), expected \d+$/.exec(problem)?.[1];
  return status === undefined ? null : Number(status);
}

export function isTimeout(problem: string): boolean {
  return /: no answer within \d+ ms$/.test(problem);
}
