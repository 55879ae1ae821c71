/** One region of `bench/lost-region.ts`: a real edge with DNS, and a service. Arguments: the region's name and a state directory. */
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import { dnsConfig } from "../../src/edge/dns/dns-config.ts";
import { edgeConfig, startHere } from "../../test/edge/parts/edges.ts";
import { rules, service, signed, table, target } from "../../test/edge/parts/tables.ts";
import { hostOf, regions } from "./network.ts";

const [name = "", stateDir = ""] = process.argv.slice(2);
const at = (region: string, port: number) => ({ host: hostOf(region), port });
const gate = at("central", 7433);

// Responds to the edges' checks like an open gate.
if (name === "central")
  createServer((socket) => socket.on("error", () => undefined).on("data", () => socket.end("N"))).listen(
    gate,
  );

// Each page needs the primary, and the health check does not.
createHttpServer((request, response) => {
  response.setHeader("cache-control", "no-store").setHeader("content-type", "text/html");
  if (request.url === "/healthz") return void response.end();
  const database = connect(gate, () => response.end("ok")).on("error", () => response.destroy());
  response.on("close", () => database.destroy());
}).listen(8000);

const others = regions.filter((region) => region !== name);
const dns = dnsConfig.parse({
  listen: at(name, 53),
  entrances: Object.fromEntries(others.map((region) => [region, [{ ...at(region, 8080), isPlain: true }]])),
  zones: [
    {
      domain: "shop.test",
      servers: regions.map((region) => ({ name: `ns-${region}`, edge: region, addresses: [hostOf(region)] })),
      regions: Object.fromEntries(regions.map((region) => [region, [hostOf(region)]])),
      names: { www: { service: "shop", allow: regions, runsIn: regions } },
      failingTtlMs: 2000,
    },
  ],
});
const edge = await startHere(
  edgeConfig(stateDir, {
    name,
    region: name,
    http: { host: "0.0.0.0", port: 8080 },
    admin: at(name, 7401),
    dns,
  }),
);
const targets = regions.map((region) => ({ ...target(region, 0), url: `http://${hostOf(region)}:8000` }));
const shop = service(targets, {
  dataStores: ["db"],
  prefer: { regions: ["central"] },
  rules: { ...rules, holdMaxMs: 10_000, tryTimeoutMs: 2000 },
});
const routes = table(1, {
  regions: Object.fromEntries(regions.map((region) => [region, "active"])),
  services: { shop },
  stores: { db: { epoch: 1, changing: false, writer: { member: "pg", region: "central", gate } } },
  sites: regions.map((region) => ({
    region,
    agents: [at(region, 7400)],
    edges: [at(region, 7401)],
    stores: ["db"],
  })),
});
await edge.apply(signed(routes));
