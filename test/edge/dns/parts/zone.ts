/** A two-region zone for tests, also as a plain zone file for third-party servers. */
import type { DnsConfig, ZoneConfig } from "../../../../src/edge/dns/dns-config.ts";
import { service, table, target } from "../../parts/tables.ts";

export const zoneConfig: ZoneConfig = {
  domain: "shop.example.com",
  servers: [
    { name: "ns1", edge: "edge-west", addresses: ["192.0.2.1"] },
    { name: "ns2", edge: "edge-central", addresses: ["192.0.2.2"] },
  ],
  regions: { west: ["192.0.2.1", "2001:db8::1"], central: ["192.0.2.2"] },
  names: {
    "@": { service: "orders", allow: ["west", "central"], runsIn: ["west", "central"] },
    www: { service: "orders", allow: ["west", "central"], runsIn: ["west", "central"] },
  },
  aliases: {},
  failingTtlMs: 2000,
  near: [],
  secondaries: [],
  updates: [],
  providers: [],
};

export function dnsOf(zone: Partial<ZoneConfig> = {}, more: Partial<DnsConfig> = {}): DnsConfig {
  return {
    listen: { host: "127.0.0.1", port: 0 },
    also: [],
    answersPerSecond: 0,
    entrances: {},
    zones: [{ ...zoneConfig, ...zone }],
    ...more,
  };
}

/** `regions`: those that currently serve. */
export function tableOf(generation: number, ...regions: readonly string[]) {
  const targets = regions.map((region, at) => target(region, 8001 + at));
  return table(generation, {
    services: { orders: service(targets, { allow: ["west", "central"] }) },
  });
}
