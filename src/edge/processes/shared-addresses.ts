/** The listen addresses that workers share. The main process chooses and tests them before any worker listens. */
import { createServer } from "node:net";
import type { Address } from "../../core/model/topology.ts";
import { findFreePorts } from "../../host/network/free-ports.ts";
import { localHost } from "../../host/network/nat.ts";
import type { EdgeConfig } from "../config.ts";
import { listen } from "../listen.ts";
import { isSame, overlaps, type SqlAddresses } from "../sql/proxy/sql-listeners.ts";

type Config = Omit<EdgeConfig, "adminToken">;

/**
 * Returns `next`, but keeps the address from `current` wherever the new one cannot be bound. The main process tests them, because
 * `node:cluster` does not share an address that a worker has failed to bind, and a worker cannot start with one that is in
 * use.
 */
export async function bindableAddresses(
  current: SqlAddresses,
  next: SqlAddresses,
): Promise<SqlAddresses & { problems: string[] }> {
  const problems: string[] = [];
  const testServers: ReturnType<typeof createServer>[] = [];
  const requested = [...Object.values(next.tcp), ...Object.values(next.tcpReads).map(({ listen: at }) => at)];
  const isRequested = (address: Address) => requested.some((listener) => overlaps(listener, address));
  const choose = async <T>(
    before: Readonly<Record<string, T>>,
    after: typeof before,
    addressOf: (listener: T) => Address,
  ) => {
    const chosen: Record<string, T> = {};
    for (const [store, listener] of Object.entries(after)) {
      const old = before[store];
      const isOpen = old !== undefined && isSame(addressOf(old), addressOf(listener));
      const server = createServer((client) => client.destroy());
      try {
        if (!isOpen) {
          await listen(server, addressOf(listener), `data store ${store}`);
          testServers.push(server);
        }
        chosen[store] = listener;
      } catch (error) {
        problems.push((error as Error).message);
        // Two listeners may swap addresses, in which case both are closed first.
        if (old !== undefined && !isRequested(addressOf(old))) chosen[store] = old;
      }
    }
    return chosen;
  };
  const tcp = await choose(current.tcp, next.tcp, (address) => address);
  const tcpReads = await choose(current.tcpReads, next.tcpReads, (reads) => reads.listen);
  await Promise.all(testServers.map((server) => new Promise((resolve) => server.close(resolve))));
  return { tcp, tcpReads, problems };
}

/** Replaces port 0 by a free port, because workers that start later must listen on the same one. `chosen`: earlier choices. */
export async function assignFreePorts(config: Config, chosen: Map<string, Address>): Promise<Config> {
  const assignPort = async (address: Address, listenerName: string): Promise<Address> => {
    if (address.port !== 0) return address;
    const assigned = chosen.get(listenerName);
    if (assigned) return assigned;
    const [port = 0] = await findFreePorts(1, localHost(address.host));
    const free = { host: address.host, port };
    chosen.set(listenerName, free);
    return free;
  };
  const http = config.http && (await assignPort(config.http, "http"));
  const tls = config.tls && { ...config.tls, listen: await assignPort(config.tls.listen, "tls") };
  const tcp: Record<string, Address> = {};
  for (const [store, address] of Object.entries(config.tcp))
    tcp[store] = { ...address, ...(await assignPort(address, `tcp ${store}`)) };
  const tcpReads: Record<string, (typeof config.tcpReads)[string]> = {};
  for (const [store, reads] of Object.entries(config.tcpReads))
    tcpReads[store] = { ...reads, listen: await assignPort(reads.listen, `tcpReads ${store}`) };
  return { ...config, http, ...(tls && { tls }), tcp, tcpReads };
}
