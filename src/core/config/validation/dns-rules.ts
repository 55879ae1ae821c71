/** Validates the addresses, servers and names of each DNS zone. */
import { parseNetwork } from "../../model/traffic/network.ts";
import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { isDefined, mayServe } from "./may-serve.ts";

export function dnsViolations(drafts: Drafts): readonly Violation[] {
  return [
    ...drafts.DnsZone.flatMap((draft) => [
      ...missingServerViolations(draft),
      ...addressSyntaxViolations(draft),
      ...missingListenerViolations(draft, drafts),
      ...nameConflictViolations(draft),
      ...missingAddressViolations(draft, drafts),
    ]),
    ...drafts.Service.flatMap((draft) => resolverViolations(draft, drafts)),
  ];
}

function resolverViolations(draft: Draft<"Service">, { DnsZone }: Drafts): readonly Violation[] {
  const isNamed = DnsZone.some(
    ({ spec: { names } }) =>
      names === undefined || Object.values(names).some((entry) => entry?.service === draft.name),
  );
  if (!draft.spec.resolvers || isNamed) return [];
  const message = `no DnsZone has a name for ${quote(draft.name ?? "")}, so there is nothing to ask the resolvers`;
  const hint = "add the service to spec.names of a DnsZone, or remove resolvers";
  return [{ draft, path: ["spec", "resolvers"], message, hint }];
}

function addressSyntaxViolations(draft: Draft<"DnsZone">): readonly Violation[] {
  const { servers, regions, near } = draft.spec;
  const addresses: (readonly [Path, string | undefined])[] = [
    ...(servers ?? []).flatMap((server, serverIndex) =>
      (server?.addresses ?? []).map(
        (ip, index) => [["spec", "servers", serverIndex, "addresses", index], ip] as const,
      ),
    ),
    ...Object.entries(regions ?? {}).flatMap(([region, ips]) =>
      (ips ?? []).map((ip, index) => [["spec", "regions", region, index], ip] as const),
    ),
  ];
  const invalidAddresses = addresses.filter(([, ip]) => ip !== undefined && parseNetwork(ip) === null);
  const networkViolations = (near ?? []).flatMap((rule, index): readonly Violation[] => {
    if (rule?.network === undefined || parseNetwork(rule.network)) return [];
    const hint = "write an address, or a network such as 10.2.0.0/16 or 2001:db8::/32";
    const message = `${quote(rule.network)} is not a network`;
    return [{ draft, path: ["spec", "near", index, "network"], message, hint }];
  });
  return [
    ...invalidAddresses.map(([path, ip]) => ({
      draft,
      path,
      message: `${quote(ip ?? "")} is not an IP address`,
      hint: "DNS records need IP addresses, such as 203.0.113.8 or 2001:db8::8",
    })),
    ...networkViolations,
  ];
}

function missingServerViolations(draft: Draft<"DnsZone">): readonly Violation[] {
  const { servers, updates, providers } = draft.spec;
  if (servers === undefined || servers.length > 0 || updates !== null || providers !== null) return [];
  const hint =
    "list edges that serve DNS (servers), or external DNS servers that edges update (updates, providers)";
  return [{ draft, path: ["spec"], message: "no DNS server serves this domain", hint }];
}

function missingListenerViolations(draft: Draft<"DnsZone">, drafts: Drafts): readonly Violation[] {
  return (draft.spec.servers ?? []).flatMap((server, index): readonly Violation[] => {
    const edge = drafts.Edge.find(({ name }) => name !== undefined && name === server?.edge);
    if (edge === undefined || edge.spec.dns !== null) return [];
    const message = `${quote(edge.name ?? "")} does not listen for DNS queries`;
    const hint = 'give that Edge a line such as "dns: { listen: 10.1.0.8:53 }"';
    const related = { draft: edge, path: ["metadata", "name"], label: "the edge" };
    return [{ draft, path: ["spec", "servers", index, "edge"], message, hint, related }];
  });
}

function nameConflictViolations(draft: Draft<"DnsZone">): readonly Violation[] {
  const { names, servers, aliases } = draft.spec;
  const conflictingLabels = Object.keys(aliases ?? {}).filter((label) => Object.hasOwn(names ?? {}, label));
  const aliasConflicts = conflictingLabels.map((label): Violation => {
    const message = `${quote(label)} is an alias and a service at once`;
    const related = { draft, path: ["spec", "names", label], label: "the service" };
    return { draft, path: ["spec", "aliases", label], message, hint: "remove one of them", related };
  });
  const serverConflicts = (servers ?? []).flatMap((server, index): readonly Violation[] => {
    if (server?.name === undefined || !Object.hasOwn(names ?? {}, server.name)) return [];
    const message = `${quote(server.name)} is a DNS server and a service at once`;
    const related = { draft, path: ["spec", "names", server.name], label: "the service" };
    return [
      {
        draft,
        path: ["spec", "servers", index, "name"],
        message,
        hint: "give it a name of its own",
        related,
      },
    ];
  });
  return [...aliasConflicts, ...serverConflicts];
}

/** Reports DNS names that would never resolve, because no allowed region has an address. */
function missingAddressViolations(draft: Draft<"DnsZone">, drafts: Drafts): readonly Violation[] {
  const { names, regions } = draft.spec;
  if (regions === undefined) return [];
  return Object.entries(names ?? {}).flatMap(([label, entry]): readonly Violation[] => {
    const service = drafts.Service.find(({ name }) => name !== undefined && name === entry?.service);
    const { sovereignty } = service?.spec ?? {};
    if (service === undefined || sovereignty === undefined) return [];
    const allowed = drafts.Region.filter((region) =>
      mayServe(
        region,
        (sovereignty.regions ?? []).filter(isDefined),
        (sovereignty.jurisdictions ?? []).filter(isDefined),
      ),
    ).map(({ name }) => name ?? "");
    if (allowed.some((region) => Object.hasOwn(regions, region))) return [];
    const message = `${quote(label)} has no target: no region that may serve ${quote(service.name ?? "")} has addresses here`;
    const hint = `add one of ${allowed.join(", ")} to spec.regions`;
    return [{ draft, path: ["spec", "names", label], message, hint }];
  });
}
