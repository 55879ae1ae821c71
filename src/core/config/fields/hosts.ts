/** The hosts of a region, and the field that places a component on one of them. */

import type { HostLocation } from "../../model/topology.ts";
import { list, object, optional, required } from "../decoding/shape.ts";

const name = { kind: "name" } as const;

export const hostsField = optional(
  list(
    object({
      name: required(
        name,
        "Unique within the topology. The first host of a region that already runs keeps the region's name.",
      ),
      zone: required(
        name,
        "Availability zone, room or rack. Hosts of this region with the same zone fail together.",
      ),
      agent: required({ kind: "address", example: "10.1.0.5:7400" }, "Listen address of the host's agent."),
    }),
    1,
  ),
  "Its [hosts](../guide/replication.md#run-several-hosts-and-availability-zones-in-a-region), instead of `agent`. Together they have one vote. Absent: the region is one host, named like it.",
);

export const hostField = optional(
  name,
  "One of the `hosts` of that region. Absent: the host with the region's name.",
);

/** Naming the default host changes nothing, so that it restarts no process. */
export function assemblePlacement({
  region,
  host,
}: {
  readonly region: string;
  readonly host: string | null;
}): HostLocation {
  return host === null || host === region ? { region } : { region, hostName: host };
}

/** The host that a part of a draft names, or undefined if it could not be read. */
export function writtenHost(
  place:
    | { readonly region?: string | undefined; readonly host?: string | null | undefined }
    | null
    | undefined,
): string | undefined {
  return place?.host ?? place?.region;
}
