/**
 * Chooses ports for servers that cannot listen on port 0, because their address must be known before they start.
 *
 * A port is unused between the choice and the server's start, and again during a restart. Two rules keep it free:
 *
 * - It lies outside the range from which the system serves outgoing connections and port 0.
 * - It stays reserved until the process that chose it exits, so no other search returns it.
 */

import { randomInt } from "node:crypto";
import { createServer, type ListenOptions, type Server } from "node:net";
import { textIn } from "../files/best-effort.ts";

/** Below are the ports of well-known services. */
const lowest = 10_000;
const portsEnd = 65_536;
/** A smaller range could run out. */
const rangeMin = 1000;

const reserved = new Set<number>();

/** Finds and reserves `count` different ports on `host`. */
export async function findFreePorts(count: number, host = "127.0.0.1"): Promise<readonly number[]> {
  const [from, end] = searchRange(textIn("/proc/sys/net/ipv4/ip_local_port_range"));
  const ports: number[] = [];
  for (let tries = 0; ports.length < count; tries++) {
    if (tries > 50 * count) throw new Error(`no ${count} free ports on ${host} from ${from} to ${end - 1}`);
    const port = randomInt(from, end);
    if ((await reservePort(port)) && (await isPortUnused(port, host))) ports.push(port);
  }
  return ports;
}

/**
 * Resolves with false if this process or another one has reserved the port. Other processes see a socket in Linux's abstract
 * namespace. Like a port, it belongs to the network namespace, and the kernel frees it even after SIGKILL.
 */
export async function reservePort(port: number): Promise<boolean> {
  if (reserved.has(port)) return false;
  reserved.add(port);
  if (process.platform !== "linux") return true;
  const lock = await listen({ path: `\0holdfast-port-${port}` });
  if (!lock) reserved.delete(port);
  return lock?.unref() !== undefined;
}

export async function isPortUnused(port: number, host = "127.0.0.1"): Promise<boolean> {
  const server = await listen({ port, host });
  if (server) await new Promise((closed) => server.close(closed));
  return server !== null;
}

/** Returns the first port and the port after the last. `ephemeral` is the system's range, such as "32768 60999", or empty. */
export function searchRange(ephemeral: string): readonly [number, number] {
  const [first = 32_768, last = 60_999] = ephemeral.match(/\d+/g)?.map(Number) ?? [];
  if (lowest + rangeMin <= first) return [lowest, first];
  // If the system's range covers nearly everything, no port is safe from outgoing connections.
  return [last + rangeMin < portsEnd ? Math.max(lowest, last + 1) : lowest, portsEnd];
}

/** Resolves with null if the address is in use. */
function listen(address: ListenOptions): Promise<Server | null> {
  return new Promise((resolve, reject) => {
    const server = createServer((client) => client.destroy());
    server.on("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" || error.code === "EACCES" ? resolve(null) : reject(error),
    );
    server.listen({ ...address, exclusive: true }, () => resolve(server));
  });
}
