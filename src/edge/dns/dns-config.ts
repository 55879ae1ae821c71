/** The configuration of the DNS zones of an edge, which `holdfast edge run` writes from the topology. */
import { z } from "zod";

const address = z.strictObject({ host: z.string().min(1), port: z.number().int().min(0).max(65535) });
const regions = z.array(z.string()).readonly();

const zone = z.strictObject({
  domain: z.string().min(1),
  servers: z.array(z.strictObject({ name: z.string(), edge: z.string(), addresses: regions })).readonly(),
  regions: z.record(z.string(), z.array(z.string()).readonly()),
  names: z.record(z.string(), z.strictObject({ service: z.string(), allow: regions, runsIn: regions })),
  aliases: z.record(z.string(), z.string()).default({}),
  /** The maximum TTL of a service's records while one of its regions is failing or drained. */
  failingTtlMs: z.number().nonnegative(),
  /** The preferred regions for clients in each network. */
  near: z
    .array(z.strictObject({ network: z.string(), regions }))
    .readonly()
    .default([]),
  /** Zone file with all other records. */
  file: z.string().optional(),
  /** Other servers that the edge updates: see `UpdatedServer`. */
  updates: z
    .array(z.strictObject({ address, keyFile: z.string(), zone: z.string().optional() }))
    .readonly()
    .default([]),
  /** DNS providers whose records the edge updates over HTTP: see `DnsProvider`. */
  providers: z
    .array(
      z.strictObject({
        kind: z.enum(["route53", "cloudflare"]),
        zoneId: z.string(),
        credentialsFile: z.string(),
        url: z.string().optional(),
      }),
    )
    .readonly()
    .default([]),
  /** Private keys that sign the zone: see `SigningRules`. */
  dnssec: z.strictObject({ keyFiles: z.array(z.string()).min(1).readonly() }).optional(),
  /** Secondary servers: see `Secondary`. */
  secondaries: z
    .array(z.strictObject({ name: z.string().optional(), address, keyFile: z.string() }))
    .readonly()
    .default([]),
});

export const dnsConfig = z.strictObject({
  /** The listening address, or null if the edge serves no DNS itself and only updates other servers. */
  listen: address.nullable().default(null),
  /** Further addresses of the host, such as the IPv6 one. */
  also: z.array(address).readonly().default([]),
  /** UDP responses per second to one network without a valid cookie. A value of 0 disables the limit. */
  answersPerSecond: z.number().int().nonnegative().default(200),
  /** Other region -> the addresses of its edges, which this edge checks. */
  entrances: z
    .record(
      z.string(),
      z
        .array(address.extend({ isPlain: z.boolean() }))
        .min(1)
        .readonly(),
    )
    .default({}),
  zones: z.array(zone).min(1).readonly(),
});

export type DnsConfig = z.infer<typeof dnsConfig>;
export type ZoneConfig = DnsConfig["zones"][number];
