/** Where synthetic checks enter, and which of them may be repeated freely. */
import { urlOf } from "./address.ts";
import type { RegionName } from "./id.ts";
import type { Edge, Journey, Topology } from "./topology.ts";

type Entrance = { readonly edge: Edge; readonly url: string } | null;

/** Where clients of the region enter; null: it has no edge for HTTP. */
export function entranceOf({ edges }: Topology, region: RegionName): Entrance {
  const edge = edges.find((one) => one.http !== null && one.region === region);
  if (!edge?.http) return null;
  // If the edge listens on every address, use the host of its admin address.
  const isAny = edge.http.host === "0.0.0.0" || edge.http.host === "::";
  return { edge, url: urlOf(isAny ? { ...edge.http, host: edge.admin.host } : edge.http) };
}

/** A region without an edge, such as a witness, uses that of the first region that has one. */
export function nearestEntrance(topology: Topology, region: RegionName): Entrance {
  const regions = [region, ...topology.regions.map(({ name }) => name)];
  return regions.map((name) => entranceOf(topology, name)).find(Boolean) ?? null;
}

/** It only reads. */
export function isHarmless({ steps }: Journey): boolean {
  return steps.every(({ method }) => ["GET", "HEAD", "OPTIONS"].includes(method.toUpperCase()));
}
