/**
 * Forwards ports from a service's private network namespace to the host: `node relay-main.ts DIRECTORY
 * PORT...`.
 */
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { createOutboundProxy, machineProxy, proxyPort } from "./outbound-proxy.ts";
import { type Address, dial, joinSockets, pipeBoth, serveRelay } from "./relay.ts";

const [directory = "", ...ports] = process.argv.slice(2);
const outside = join(directory, "outside.sock");
const proxy = machineProxy(process.env);
const forwards = ports.map((port) => ({ port: Number(port), to: { host: "127.0.0.1", port: Number(port) } }));
if (proxy === null)
  createOutboundProxy(outside)
    .on("error", () => undefined)
    .listen(proxyPort, "127.0.0.1");
else forwards.push({ port: proxyPort, to: proxy });
for (const { port, to } of forwards) {
  const server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true }, (client) => {
    void forward(client, to);
  });
  // The service itself may need the port.
  server.on("error", () => undefined);
  server.listen(port, "127.0.0.1");
}
// Create this socket last, because it signals that the relay is ready.
await serveRelay(join(directory, "inside.sock"));

async function forward(client: Socket, to: Address): Promise<void> {
  client.on("error", () => client.destroy());
  const target = await dial(to, outside);
  if (target === null) {
    client.resetAndDestroy();
    return;
  }
  joinSockets(client, target);
  pipeBoth(client, target);
}
