/** Compares each service with those that it requires, and lists what is public. */
import type { Diagnostic } from "../../model/diagnostic.ts";
import { hostsOf } from "../../model/hosts.ts";
import { describeNames, formatDuration } from "../../model/primitives/describe.ts";
import { allStoresOf, type Service, type Topology } from "../../model/topology.ts";
import { callGraphOf } from "../../model/traffic/call-graph.ts";
import { inAnyNetwork, parseIp } from "../../model/traffic/network.ts";
import { hasPublicPart } from "../../model/traffic/routes.ts";
import { parseOrigin } from "../decoding/units.ts";
import { finding, percent } from "./finding.ts";

export function callFindings(topology: Topology): readonly Diagnostic[] {
  const { services, internalNetworks } = topology;
  if (services.length < 2 && !internalNetworks) return [];
  const byName = new Map(services.map((service) => [service.name, service]));
  const ofService = (caller: Service) => {
    const callees = (caller.calls ?? []).flatMap(
      (call) => (!call.isOptional && byName.get(call.service)) || [],
    );
    return [
      ...callees.flatMap((callee) => [...objectives(caller, callee, topology), ...regions(caller, callee)]),
      ...outsideCallers(caller, topology),
      exposure(caller, topology),
    ];
  };
  return [...services.flatMap(ofService), ...homes(topology)];
}

function objectives(caller: Service, callee: Service, topology: Topology): readonly Diagnostic[] {
  const [own, other] = [caller.objectives, callee.objectives];
  const hasData = 0 < callGraphOf(topology).storesNeededBy(callee.name).length;
  const gaps: string[] = [];
  if (other.availability < own.availability)
    gaps.push(`availability ${percent(own.availability)} against ${percent(other.availability)}`);
  if (own.rtoMs < other.rtoMs)
    gaps.push(`RTO ${formatDuration(own.rtoMs)} against ${formatDuration(other.rtoMs)}`);
  if (hasData && own.rpoMs < other.rpoMs)
    gaps.push(`RPO ${formatDuration(own.rpoMs)} against ${formatDuration(other.rpoMs)}`);
  if (own.latency && other.latency && own.latency.withinMs < other.latency.withinMs)
    gaps.push(
      `latency ${formatDuration(own.latency.withinMs)} against ${formatDuration(other.latency.withinMs)}`,
    );
  if (caller.tier < callee.tier) gaps.push(`tier ${caller.tier} against ${callee.tier}`);
  if (gaps.length === 0) return [];
  const text = `it promises more than ${callee.name}, which it requires: ${gaps.join(", ")}`;
  const advice = `raise the objectives of ${callee.name}, lower those of ${caller.name}, or make the call optional`;
  return [
    finding("callee-objectives", `Service/${caller.name}`, "warning", text, advice, {
      objectives: gaps.length,
    }),
  ];
}

function regions(caller: Service, { name, endpoints, allow }: Service): readonly Diagnostic[] {
  const missing = caller.endpoints
    .map(({ region }) => region)
    .filter((region) => !endpoints.some((endpoint) => endpoint.region === region));
  const warn = (where: readonly string[], problem: string, advice: string) => {
    const text = `it runs in ${describeNames(where)}, where the required ${name} ${problem}`;
    return where.length === 0
      ? []
      : [
          finding("callee-region", `Service/${caller.name}`, "warning", text, advice, {
            regions: where.length,
          }),
        ];
  };
  return [
    ...warn(
      missing.filter((region) => !allow.includes(region)),
      "may not run: its responses would leave the regions that it allows",
      "give both services the same sovereignty",
    ),
    ...warn(
      missing.filter((region) => allow.includes(region)),
      "has no endpoint: every call would cross regions",
      `add an endpoint of ${name} there`,
    ),
  ];
}

function outsideCallers(service: Service, topology: Topology): readonly Diagnostic[] {
  const { name, calls = [], endpoints, journeys } = service;
  const instances = calls.length === 0 ? [] : endpoints.flatMap((one) => one.instances ?? [one]);
  const agents = hasPublicPart(service) || journeys.length === 0 ? [] : hostsOf(topology);
  const isOutside = (host: string) =>
    parseIp(host) !== null &&
    (!inAnyNetwork(topology.internalNetworks ?? [], host) ||
      topology.edges.some(({ trustedProxies = [] }) => inAnyNetwork(trustedProxies, host)));
  return Object.entries({
    calls: instances.map(({ url }) => parseOrigin(url)?.host ?? ""),
    "synthetic checks": agents.map(({ agent }) => agent.host),
  }).flatMap(([requests, hosts]) => {
    const outside = [...new Set(hosts.filter(isOutside))];
    if (outside.length === 0) return [];
    const text = `edges would not count its ${requests} from ${describeNames(outside)} as internal`;
    const advice = "list these addresses in internalNetworks, and not in trustedProxies";
    return finding("caller-outside", `Service/${name}`, "warning", text, advice, {
      addresses: outside.length,
    });
  });
}

function exposure(service: Service, { internalNetworks = [] }: Topology): Diagnostic {
  const { name, isInternal, routes = [] } = service;
  const subject = `Service/${name}`;
  if (!hasPublicPart(service))
    return finding(
      "service-internal",
      subject,
      "info",
      `internal, reached only from ${internalNetworks.join(", ")}`,
    );
  const open = routes.filter(({ isPublic }) => isPublic || !isInternal);
  const where = open.map(({ host = "*", prefix }) => host + (prefix || "/")).join(", ");
  const text = where
    ? `public at ${where}`
    : "public by its name, as a host or as the first segment of a path";
  return finding("service-public", subject, "info", isInternal ? `${text}; otherwise internal` : text);
}

function homes(topology: Topology): readonly Diagnostic[] {
  return callGraphOf(topology).storeGroups.flatMap((group) => {
    const stores = allStoresOf(topology).filter(({ name }) => group.includes(name));
    const first = stores.map(({ members }) =>
      members.find((one) => !("promotable" in one) || one.promotable),
    );
    const { size } = new Set(first.map((member) => member?.region));
    if (size < 2) return [];
    const text = `required calls connect ${describeNames(group)}, but their first members are in different regions: a failback splits their primaries`;
    const advice = "list the member of the same region first in each";
    return finding("homes-apart", `Topology/${topology.name}`, "warning", text, advice, { regions: size });
  });
}
