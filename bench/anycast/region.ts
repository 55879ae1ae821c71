/** One region of `bench/anycast/main.ts`, in its own network: an edge, and a service that fails while it cannot reach the primary's address. */
import { connect } from "node:net";
import { edgeConfig, startHere } from "../../test/edge/parts/edges.ts";
import { startOrigin } from "../../test/edge/parts/origins.ts";
import { rules, service, signed, table, target } from "../../test/edge/parts/tables.ts";

const [region = "", stateDir = "", host = ""] = process.argv.slice(2);
const gate = { host, port: 5432 };

const origin = await startOrigin(({ url }, response) => {
  if (url === "/healthz") return response.end();
  const socket = connect(gate, () => socket.end(() => response.end()));
  return socket.on("error", () => response.writeHead(500).end());
});
const edge = await startHere(
  edgeConfig(stateDir, { name: region, region, http: { host: "0.0.0.0", port: 8080 } }),
);
const defaults = { ...rules, holdMaxMs: 10_000, tryTimeoutMs: 2000 };
const web = service([target(region, origin.port)], { dataStores: ["db"], rules: defaults });
const db = { epoch: 1, writer: { member: "pg", region: "east", gate }, changing: false };
await edge.apply(signed(table(1, { services: { web }, stores: { db } })));
