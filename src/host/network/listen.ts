/** Listens on every address of this host that a name stands for. Node takes only the first, which peers may not use. */
import dns from "node:dns";
import { once } from "node:events";
import { type AddressInfo, createServer, isIP, type Server, type ServerOpts } from "node:net";
import { promisify } from "node:util";
import type { Address } from "../../core/model/topology.ts";
import { localHost } from "./nat.ts";

/** `server` gets the connections to all addresses, and closing it closes all. Rejects with the error of the system. */
export async function listenOnAll(server: Server, address: Address, backlog?: number): Promise<void> {
  const host = localHost(address.host);
  const [first = host, ...others] = isIP(host) ? [] : await localAddressesOf(host);
  await once(server.listen({ host: first, port: address.port, backlog }), "listening");
  if (others.length === 0) return;
  const { port } = server.address() as AddressInfo;
  // A server keeps its options as properties.
  const {
    allowHalfOpen,
    pauseOnConnect,
    noDelay,
    keepAlive,
    keepAliveInitialDelay = 0,
  } = server as ServerOpts;
  const options = {
    allowHalfOpen,
    pauseOnConnect,
    noDelay,
    keepAlive,
    keepAliveInitialDelay: 1000 * keepAliveInitialDelay,
  };
  const extras = others.map(() =>
    createServer(options, (socket) => server.emit("connection", socket)).unref(),
  );
  const close = server.close.bind(server);
  server.close = (callback) => {
    server.close = close;
    const drained = Promise.all(extras.map((extra) => new Promise((resolve) => extra.close(resolve))));
    const finish = async (error?: Error) => {
      await drained;
      callback?.(error);
    };
    return close((error) => void finish(error));
  };
  try {
    for (const [index, extra] of extras.entries()) {
      // Node counts the connections of each address separately.
      extra.maxConnections = server.maxConnections;
      await once(extra.listen({ host: others[index], port, backlog }), "listening");
      extra.on("error", (error) => server.emit("error", error));
    }
  } catch (error) {
    server.close();
    throw error;
  }
}

/** The addresses of a name on which this host can listen. Rejects if the name does not resolve. */
export async function localAddressesOf(host: string): Promise<readonly string[]> {
  // Through the module's property, which the DNS cache replaces.
  const found = await promisify(dns.lookup)(host, { all: true });
  const local: string[] = [];
  for (const address of new Set(found.map((one) => one.address))) {
    const probe = createServer();
    await once(probe.listen({ host: address, port: 0, exclusive: true }), "listening").then(
      () => local.push(address),
      () => undefined,
    );
    probe.close();
  }
  return local;
}
