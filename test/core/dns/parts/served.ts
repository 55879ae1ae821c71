/** A responder with one zone of two regions, as an edge has it. */
import { Responder, type ResponderOptions } from "../../../../src/core/dns/responder.ts";
import { originOf, type ZonePlan } from "../../../../src/core/dns/service-zone.ts";
import { viewsOf } from "../../../../src/core/dns/views.ts";
import type { Zone } from "../../../../src/core/dns/zone.ts";
import { parseZoneFile } from "../../../../src/core/dns/zone-file.ts";
import type { RegionState, RoutingTable, ServiceRoute } from "../../../../src/core/model/routing.ts";

const everywhere = ["west", "central", "east"];

export const plan: ZonePlan = {
  domain: "shop.example.com",
  servers: [
    { name: "ns1", edge: "edge-west", addresses: ["192.0.2.1"] },
    { name: "ns2", edge: "edge-central", addresses: ["192.0.2.2"] },
  ],
  regions: { west: ["192.0.2.1", "2001:db8::1"], central: ["192.0.2.2"], east: ["192.0.2.3"] },
  names: Object.fromEntries(
    ["@", "www"].map((label) => [label, { service: "orders", allow: everywhere, runsIn: everywhere }]),
  ),
  failingTtlMs: 2000,
  near: [],
  secondaries: [],
};

export interface Serving {
  /** Region -> the service's weight there. Other regions have no target. */
  readonly targets: Readonly<Record<string, number>>;
  readonly regions?: Readonly<Record<string, RegionState>>;
  readonly route?: Partial<ServiceRoute>;
  readonly epoch?: number;
  readonly generation?: number;
}

export function tableOf({ targets, regions, route, epoch = 1, generation = 1 }: Serving): RoutingTable {
  return {
    schema: 1,
    topology: "t",
    epoch,
    generation,
    digest: "",
    digestBefore: "",
    issuedAt: 0,
    issuedBy: "west",
    because: "",
    regions: { west: "active", central: "active", east: "standby", ...regions },
    stores: {},
    services: {
      orders: {
        mode: "rw",
        dataStores: [],
        targets: Object.entries(targets).map(([region, weight]) => ({
          region,
          url: `http://${region}:80`,
          healthPath: "/",
          weight,
        })),
        allow: everywhere,
        rules: {
          holdMaxMs: 0,
          holdMaxCount: 0,
          tryTimeoutMs: 1,
          retryBudget: 0,
          staleMaxMs: 0,
          ttlMs: 30_000,
        },
        ...route,
      },
    },
  };
}

export const allWell: Serving = { targets: { west: 1, central: 1, east: 1 } };

export interface Served {
  /** `null`: no response. */
  ask(
    message: string,
    from?: string,
    more?: { readonly isTcp?: boolean; readonly now?: number },
  ): string | null;
  readonly responder: Responder;
}

export function serve(
  serving: Serving | null = allWell,
  { file = "", ...more }: Partial<ZonePlan> & { readonly file?: string } = {},
  options: Partial<ResponderOptions> = {},
  sign: (plain: Zone) => Zone = (plain) => plain,
  shut: ReadonlySet<string> = new Set(),
): Served {
  const zone = { ...plan, ...more };
  const { records, problems } = parseZoneFile(file, originOf(zone));
  if (problems[0]) throw new Error(`line ${problems[0].line}: ${problems[0].message}`);
  const responder = new Responder({
    name: "edge-west",
    answersPerSecond: 0,
    respondToSignedQuery: () => null,
    // A weak digest, sufficient to distinguish texts.
    cookieMac: (text) =>
      Array.from(text)
        .reduce((sum, each) => (sum * 31 + each.charCodeAt(0)) % 1e8, 7)
        .toString()
        .padStart(8, "0"),
    ...options,
  });
  const views =
    serving && viewsOf({ plan: zone, records, table: tableOf(serving), serialOffset: 0 }, sign, shut);
  responder.setZones(new Map([[originOf(zone), views]]));
  return {
    responder,
    ask: (message, address = "198.51.100.7", { isTcp = false, now = 0 } = {}) =>
      responder.answer(message, { address, isTcp, now, nowSeconds: 1000 }),
  };
}
