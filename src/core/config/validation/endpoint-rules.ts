/** Checks that the instances of each service can be found and reached as the file says. */
import { parseIp } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import { isAnyAddress, parseOrigin } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function endpointViolations(drafts: Drafts): readonly Violation[] {
  return drafts.Service.flatMap((draft) => [
    ...discoveryViolations(draft),
    ...privateEndpointViolations(draft, drafts),
    ...protocolViolations(draft, drafts),
  ]);
}

function discoveryViolations(draft: Draft<"Service">): readonly Violation[] {
  const violations: Violation[] = [];
  for (const [index, endpoint] of (draft.spec.endpoints ?? []).entries()) {
    const report = (field: string, message: string, hint: string) =>
      violations.push({ draft, path: ["spec", "endpoints", index, field], message, hint });
    const { url = "", discover, nameservers } = endpoint ?? {};
    const host = parseOrigin(url)?.host ?? "";
    if (discover && parseIp(host) !== null)
      report("url", `${host} is an address, and has no DNS records`, "write a DNS name, or remove discover");
    else if (discover === "srv" && /:\d+$/.test(url))
      report("url", "SRV records name the port of each instance", `remove it: ${url.replace(/:\d+$/, "")}`);
    if (nameservers && discover === null)
      report("nameservers", "nameservers has no effect without discover", "add discover: addresses or srv");
    for (const server of nameservers ?? [])
      if (server?.host !== undefined && parseIp(server.host) === null)
        report("nameservers", `the DNS server ${server.host} is not an IP address`, "write its IP address");
  }
  return violations;
}

function privateEndpointViolations(draft: Draft<"Service">, { Edge, Router }: Drafts): readonly Violation[] {
  const endpoints = draft.spec.endpoints ?? [];
  return endpoints.flatMap((endpoint, index): readonly Violation[] => {
    const region = endpoint?.region;
    if (!endpoint?.private || region === undefined) return [];
    const location = { draft, path: ["spec", "endpoints", index, "private"] };
    if (endpoints.some((one) => one?.region === region && one.version === endpoint.version && !one.private)) {
      const message = `only some instances in ${quote(region)} are private`;
      return [
        { ...location, message, hint: "set private on all entries of a region and version, or on none" },
      ];
    }
    const edges = Edge.filter(({ spec }) => spec.region === region);
    if (edges.length === 0) {
      const message = `region ${quote(region)} has no edge through which other regions could reach its instances`;
      return [{ ...location, message, hint: "add an Edge to the region, or remove private" }];
    }
    const wildcardEdge = edges.find(({ spec }) => isAnyAddress(spec.admin?.host ?? ""));
    if (wildcardEdge) {
      const message = `other regions cannot connect to ${wildcardEdge.spec.admin?.host}, the admin address of ${wildcardEdge.name}`;
      const related = { draft: wildcardEdge, path: ["spec", "admin"], label: "the edge" };
      return [{ ...location, message, hint: "write an admin address that all regions can reach", related }];
    }
    const router = Router.find(({ spec }) => spec.region !== region);
    if (!router) return [];
    const message = `HAProxy cannot reach the private instances of ${quote(region)} from another region`;
    const hint = "replace the Router with an Edge, or write an address that all regions can reach";
    return [
      { ...location, message, hint, related: { draft: router, path: ["kind"], label: "the data plane" } },
    ];
  });
}

function protocolViolations(draft: Draft<"Service">, { Router: [router] }: Drafts): readonly Violation[] {
  const { protocol, grpc } = draft.spec;
  if (grpc && protocol !== undefined && protocol !== "grpc") {
    const message = "grpc has no effect without protocol: grpc";
    return [{ draft, path: ["spec", "grpc"], message, hint: "add protocol: grpc" }];
  }
  if (!router || !protocol || protocol === "http1") return [];
  const message = `Holdfast configures HAProxy for HTTP/1.1 services only, not for ${protocol}`;
  const related = { draft: router, path: ["kind"], label: "the data plane" };
  return [{ draft, path: ["spec", "protocol"], message, hint: "replace the Router with an Edge", related }];
}
