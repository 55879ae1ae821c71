/** The endpoints of a `Service` and the protocol that they speak: the fields, and what they compile to. */

import type { Edge, Endpoint, Service } from "../../model/topology.ts";
import type { InstanceGroup, InstanceSource } from "../../model/traffic/instances.ts";
import { byDefault, choice, list, object, optional, required, type ValueOf } from "../decoding/shape.ts";
import { formatAddress } from "../decoding/units.ts";

export const httpPath = {
  kind: "text",
  pattern: "^/[\\x21-\\x7e]*$",
  expected: "a path that begins with /",
  example: "/healthz",
} as const;

const grpcMethods = list({
  kind: "text",
  pattern: "^/[A-Za-z0-9_.*/]{1,255}$",
  expected: "a full method name, /package.Service/Method, in which `*` stands for any characters",
  example: "/shop.Orders/Get*",
});

export const endpointFields = {
  endpoints: required(
    list(
      object({
        region: required(
          { kind: "reference", to: "Region" },
          "Region in which the instance runs. It must be allowed to serve the service.",
        ),
        url: required(
          { kind: "origin", example: "http://10.1.0.7:8080" },
          "Scheme, host and port, without a path.",
        ),
        discover: optional(
          choice("addresses", "srv"),
          "`addresses`: each A and AAAA record of the host in `url` is an instance. `srv`: each target of its SRV records is one, at the port of the record. Absent: `url` is one instance.",
        ),
        nameservers: optional(
          list({ kind: "address", example: "127.0.0.1:8600" }, 1),
          "DNS servers for `discover`, by IP address. Absent: the resolver of the host.",
        ),
        private: optional(
          { kind: "boolean" },
          "Whether only the region itself can reach and resolve its instances. Other regions then connect through its edges, over mutual TLS. Absent: no.",
        ),
        healthPath: byDefault(httpPath, "/healthz", "Path that returns 200 while the instance can serve."),
        weight: byDefault(
          { kind: "number", min: 0, max: 1_000_000, example: 1 },
          "1",
          "Share of traffic relative to the others, 0 or more. A region has the sum of its entries, however many instances they discover.",
        ),
        version: optional(
          { kind: "value", example: "2.1" },
          "Version of the service that runs there. Entries with another version than the first of their region get requests only when a [plan](../guide/runbooks.md#canary-releases-and-blue-green-deployments) or an operator routes them there.",
        ),
      }),
      1,
    ),
    "Instances of the service. Entries with the same region and version [share that region's requests](../guide/load-balancing.md#run-several-instances-per-region). If a region lists several versions, the first one gets the requests.",
  ),
  protocol: optional(
    choice("http1", "http2", "grpc"),
    "Protocol between edges and the instances. `http2`: also without TLS, for an `http://` URL. `grpc`: HTTP/2 with [gRPC health checks](../guide/load-balancing.md#route-grpc-through-the-edge). Absent: `http1`.",
  ),
  grpc: optional(
    object({
      readOnly: byDefault(
        grpcMethods,
        "[]",
        "Methods that change nothing. Edges treat them like GET: they retry them, and serve them in mode `ro` and during a change of primary.",
      ),
      idempotent: byDefault(
        grpcMethods,
        "[]",
        "Methods that write, and that edges may send again when a response is lost.",
      ),
      healthService: optional(
        {
          kind: "text",
          pattern: "^[\\x21-\\x7e]{1,127}$",
          expected: "the name of a gRPC service",
          example: "shop.Orders",
        },
        "Service that health checks name. Absent: the server as a whole.",
      ),
    }),
    "Settings for `protocol: grpc`.",
  ),
} as const;

const fields = object(endpointFields);
type Spec = ValueOf<typeof fields>;
type Entry = Spec["endpoints"][number];

/** One endpoint for each region and version. The first of a region is in use, and the others wait beside it. */
export function assembleEndpoints(
  spec: Spec,
  edges: readonly Pick<Edge, "region" | "admin">[],
): Pick<Service, "endpoints" | "versions" | "grpc"> {
  const groups = Map.groupBy(spec.endpoints, ({ region, version }) => `${region} ${version ?? ""}`);
  const all = [...groups.values()].map((entries) => endpointOf(entries, spec, edges));
  const isFirst = ({ region }: Endpoint, at: number) => all.findIndex((one) => one.region === region) === at;
  const others = all.filter((one, at) => !isFirst(one, at));
  const { readOnly = [], idempotent = [] } = spec.grpc ?? {};
  return {
    endpoints: all.filter(isFirst),
    ...(others.length > 0 && { versions: others }),
    ...(spec.protocol === "grpc" && { grpc: { readOnly, idempotent } }),
  };
}

function endpointOf(
  entries: readonly Entry[],
  { protocol, grpc }: Spec,
  edges: readonly Pick<Edge, "region" | "admin">[],
): Endpoint {
  // An instance with weight 0 is drained, so it must not be the one that stands for the endpoint.
  const sorted = [
    ...entries.filter(({ weight }) => weight > 0),
    ...entries.filter(({ weight }) => weight === 0),
  ];
  const { region, url, healthPath, version, discover } = sorted[0] as Entry;
  const relays = edges.filter((edge) => edge.region === region).map(({ admin }) => admin);
  const access: InstanceGroup = {
    ...(entries.some((entry) => entry.private) && { relays }),
    ...(protocol !== null && protocol !== "http1" && { protocol }),
    ...(grpc?.healthService && { healthService: grpc.healthService }),
  };
  const isPlain = entries.length === 1 && discover === null && Object.keys(access).length === 0;
  return {
    region,
    url,
    healthPath,
    weight: entries.reduce((sum, { weight }) => sum + weight, 0),
    ...(version !== null && { version }),
    ...(!isPlain && { instances: sorted.map(sourceOf), ...access }),
  };
}

function sourceOf({ url, healthPath, weight, discover, nameservers }: Entry): InstanceSource {
  return {
    url,
    healthPath,
    weight,
    ...(discover !== null && { discover }),
    ...(nameservers !== null && { nameservers: nameservers.map(formatAddress) }),
  };
}
