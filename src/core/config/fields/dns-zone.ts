/** Domains for which edges answer DNS queries: the fields, and what they compile to. */
import type { DnsZone, Edge } from "../../model/topology.ts";
import {
  byDefault,
  choice,
  duration,
  list,
  map,
  object,
  optional,
  required,
  type ValueOf,
} from "../decoding/shape.ts";
import { absolutePath } from "../decoding/units.ts";

const region = { kind: "reference", to: "Region" } as const;
const address = (example: string) => ({ kind: "address", example }) as const;
const path = (example: string) => ({ kind: "path", example }) as const;
const ip = {
  kind: "text",
  pattern: "^[0-9A-Fa-f:.]{2,45}$",
  expected: "an IP address",
  example: "203.0.113.8",
} as const;
const label = "[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?";
const domain = {
  kind: "text",
  pattern: `^(?=.{1,200}$)(${label}\\.)*${label}$`,
  expected:
    "a domain name in lower-case letters, without a dot at its end, and non-ASCII labels in their xn-- form",
  example: "shop.example.com",
} as const;
const below = {
  kind: "text",
  pattern: `^(?=.{1,200}$)(@|\\*|(\\*\\.)?(${label}\\.)*${label})$`,
  expected: "a name below the domain, `@` for the domain itself, or `*` for all others",
  example: "www",
} as const;
const host = { ...domain, expected: "a name below the domain", example: "ns1" } as const;

export const dnsZoneKind = object({
  domain: required(domain, "Domain that its parent zone delegates to these servers."),
  servers: byDefault(
    list(
      object({
        name: required(host, "Name below the domain, as in the NS record of the parent zone."),
        edge: required(
          { kind: "reference", to: "Edge" },
          "Edge that serves DNS. Its field `dns` sets where it listens.",
        ),
        addresses: required(
          list(ip, 1),
          "Addresses at which resolvers reach this server: the glue records of the parent zone.",
        ),
      }),
    ),
    "[]",
    "Edges that are DNS servers for the domain.",
  ),
  regions: required(
    map(region, list(ip, 1)),
    "Addresses at which clients enter each region: its edges, or load balancers in front of them.",
  ),
  names: required(
    map(
      below,
      object({
        service: required(
          { kind: "reference", to: "Service" },
          "The DNS record points to a region that serves this service.",
        ),
      }),
    ),
    "DNS records below the domain; `@` is the domain itself. Their TTL is `rules.ttl` of the service.",
  ),
  aliases: optional(
    map(below, {
      ...domain,
      expected: "a fully qualified name, without a dot at its end",
      example: "shop.cdn.example.net",
    }),
    "DNS records with the addresses of an external host, which are resolved periodically. For the domain itself (`@`), which can have no CNAME.",
  ),
  failingTtl: byDefault(
    duration("5s", 0, 86_400_000),
    "5s",
    "Longest TTL while a region of the service is failing or drained, so that clients also return quickly.",
  ),
  near: optional(
    list(
      object({
        network: required(
          {
            kind: "text",
            pattern: "^[0-9A-Fa-f:.]{2,45}(/[0-9]{1,3})?$",
            expected: "an address or a network",
            example: "198.51.100.0/24",
          },
          "Network of the clients if their resolver sends it, else of the resolver.",
        ),
        regions: required(list(region, 1), "Regions for this network, the nearest first."),
      }),
      1,
    ),
    "Preferred regions by network; the first entry that matches decides. Absent: all regions that serve, by weight.",
  ),
  file: optional(path("shop.zone"), "Zone file on the machines of its servers with all other records."),
  secondaries: optional(
    list(
      object({
        name: optional(
          {
            ...domain,
            expected: "a fully qualified name, without a dot at its end",
            example: "ns.example.net",
          },
          "Name for its NS record. Absent: the server is a secondary, but the zone has no NS record for it.",
        ),
        address: required(address("198.51.100.53:53"), "Address that receives a NOTIFY after each change."),
        keyFile: required(
          path("secrets/ns-example.key"),
          "TSIG key on the machines of `servers`, as `tsig-keygen` and `keymgr -t` write it. It permits a transfer of the zone.",
        ),
      }),
      1,
    ),
    "Secondary DNS servers (BIND, Knot, a provider), which hold a copy of the zone and still respond when all edges are down.",
  ),
  updates: optional(
    list(
      object({
        address: required(address("10.1.0.53:53"), "Primary server of the zone."),
        keyFile: required(
          path("secrets/update.key"),
          "TSIG key on the machines of `edges`. The server must let it change the DNS records, and the TXT record `_holdfast` beside them.",
        ),
        zone: optional(
          domain,
          "Zone on that server, if the domain is only a part of it. Absent: the domain.",
        ),
        edges: required(
          list({ kind: "reference", to: "Edge" } as const, 1),
          "Edges that send the updates. The first one writes. An edge with an older routing table sends no update.",
        ),
      }),
      1,
    ),
    "Other DNS servers (BIND, Knot, PowerDNS) that serve the records themselves, and accept dynamic updates (RFC 2136).",
  ),
  providers: optional(
    list(
      object({
        kind: required(choice("route53", "cloudflare"), "Amazon Route 53, or Cloudflare."),
        zoneId: required(
          {
            kind: "text",
            // As the AWS command line prints it, or as the consoles show it.
            pattern: "^(/hostedzone/)?[0-9A-Za-z]{1,32}$",
            expected: "the id that the provider shows for the zone",
            example: "Z0123456789ABCDEFGHIJ",
          },
          "Id of the zone: the domain itself, or one above it.",
        ),
        credentialsFile: required(
          path("secrets/route53"),
          "File on the machines of `edges`. Route 53: an access key, as in `~/.aws/credentials`. Cloudflare: an API token that may edit the DNS of the zone.",
        ),
        edges: required(
          list({ kind: "reference", to: "Edge" } as const, 1),
          "Edges that change the DNS records. An edge with an older routing table makes no change.",
        ),
        url: optional(
          {
            kind: "text",
            pattern:
              "^(https://[0-9A-Za-z.-]{1,253}(:[0-9]{1,5})?|http://(127\\.0\\.0\\.1|localhost|\\[::1\\])(:[0-9]{1,5})?)$",
            expected: "an https:// address without a path (http:// on this machine only)",
            example: "https://dns-api.example.net",
          },
          "URL of the provider's API. Absent: its public API.",
        ),
      }),
      1,
    ),
    "DNS providers that serve the records themselves, and accept changes over HTTP. This has not been run against the real providers yet.",
  ),
  dnssec: optional(
    object({
      keyFiles: required(
        list(path("secrets/shop.pem"), 1),
        "Private keys (PEM) on the machines of `servers`: Ed25519, or all of them RSA with 2048 to 4096 bits. The first one signs; the zone also publishes the others.",
      ),
    }),
    "Signs the responses. Absent: unsigned.",
  ),
} as const);

type Spec = ValueOf<typeof dnsZoneKind>;

export function assembleDnsZone(name: string, spec: Spec, baseDir: string): DnsZone {
  const { failingTtl, aliases, near, file, secondaries, dnssec, updates, providers, ...rest } = spec;
  return {
    name,
    ...rest,
    failingTtlMs: failingTtl,
    ...(aliases && { aliases }),
    ...(near && { near }),
    ...(file !== null && { file: absolutePath(baseDir, file) }),
    ...(secondaries && {
      secondaries: secondaries.map(({ name: host, address: at, keyFile }) => ({
        ...(host !== null && { name: host }),
        address: at,
        keyFile: absolutePath(baseDir, keyFile),
      })),
    }),
    ...(updates && {
      updates: updates.map(({ zone, keyFile, ...each }) => ({
        ...each,
        keyFile: absolutePath(baseDir, keyFile),
        ...(zone !== null && { zone }),
      })),
    }),
    ...(providers && {
      providers: providers.map(({ url, credentialsFile, zoneId, ...each }) => ({
        ...each,
        zoneId: zoneId.replace("/hostedzone/", ""),
        credentialsFile: absolutePath(baseDir, credentialsFile),
        ...(url !== null && { url }),
      })),
    }),
    ...(dnssec && { dnssec: { keyFiles: dnssec.keyFiles.map((each) => absolutePath(baseDir, each)) } }),
  };
}

/** The field `dns` of an edge. */
export const edgeDns = object({
  listen: required(address("10.1.0.8:53"), "Where DNS queries arrive, over UDP and TCP."),
  also: optional(
    list(address("[2001:db8:1::8]:53"), 1),
    "Additional addresses on which the DNS server listens, such as the IPv6 one.",
  ),
  answersPerSecond: byDefault(
    { kind: "integer", min: 0, max: 1_000_000, example: 200 },
    "200",
    "Most responses per second to one network over UDP, so that forged queries cannot flood it. Beyond the limit the edge asks resolvers to use TCP. 0: no limit.",
  ),
});

type EdgeDns = NonNullable<Edge["dns"]>;

export function assembleEdgeDns({ also, ...rest }: ValueOf<typeof edgeDns>): EdgeDns {
  return { ...rest, ...(also && { also }) };
}
