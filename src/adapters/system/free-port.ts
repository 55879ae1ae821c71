/** Finds free ports that no outgoing connection will take before they are used, for the lab and for tests. */

import { randomInt } from "node:crypto";
import { createServer, type Server } from "node:net";
import { textIn } from "../../host/files/best-effort.ts";

/** Below are the ports of well-known services. */
const lowest = 10_000;
/** The first port that Linux gives to outgoing connections by default. */
const ephemeralDefault = 32_768;

/**
 * Finds `count` different ports on `host`, below the range for outgoing connections. The system may give a port of that range
 * to any client, so a server could find its own port taken at a restart (seen once in some ten starts with the load of three
 * labs). All ports are held until the last one is found.
 */
export async function findFreePorts(count: number, host = "127.0.0.1"): Promise<readonly number[]> {
  const end = firstEphemeral();
  const servers: Server[] = [];
  try {
    // Chosen at random, so that labs that start at the same time do not try the same ports.
    for (let tries = 0; servers.length < count; tries++) {
      if (tries > 50 * count)
        throw new Error(`no ${count} free ports on ${host} from ${lowest} to ${end - 1}`);
      const server = await listen(randomInt(lowest, end), host);
      if (server) servers.push(server);
    }
    return servers.map((server) => (server.address() as { port: number }).port);
  } finally {
    await Promise.all(servers.map((server) => new Promise((done) => server.close(done))));
  }
}

export async function freePort(): Promise<number> {
  const [port] = await findFreePorts(1);
  return port as number;
}

function firstEphemeral(): number {
  const port = Number.parseInt(textIn("/proc/sys/net/ipv4/ip_local_port_range"), 10);
  // If the range begins lower, too few ports are left below it, and any port will do.
  return lowest + 1000 <= port ? port : ephemeralDefault;
}

/** Resolves with null if the port is in use. */
function listen(port: number, host: string): Promise<Server | null> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" || error.code === "EACCES" ? resolve(null) : reject(error),
    );
    server.listen(port, host, () => resolve(server));
  });
}
