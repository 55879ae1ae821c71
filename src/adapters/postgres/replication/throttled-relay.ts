/** A relay to an upstream with limited bandwidth, for tools without a limit of their own. */
import { connect, createServer, type Socket } from "node:net";
import type { Address } from "../../../core/model/topology.ts";
import { keepAliveAfterMs } from "../server/settings/settings.ts";

export interface ThrottledRelay {
  /** An address on this host. */
  readonly address: Address;
  close(): Promise<void>;
}

/** `bytesPerSecond` limits the data from `target` on each connection. If the upstream fails, the client's connection is closed. */
export async function openThrottledRelay(target: Address, bytesPerSecond: number): Promise<ThrottledRelay> {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect({ ...target, keepAlive: true, keepAliveInitialDelay: keepAliveAfterMs });
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(socket);
      socket.on("error", () => undefined);
      socket.on("close", () => {
        sockets.delete(socket);
        other.destroy();
      });
    }
    client.pipe(upstream);
    upstream.on("end", () => client.end());
    upstream.on("data", (chunk) => {
      client.write(chunk);
      // Pause for the time that this chunk takes at the rate limit. TCP flow control slows the upstream meanwhile.
      upstream.pause();
      setTimeout(() => upstream.resume(), (chunk.length / bytesPerSecond) * 1000);
    });
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(0, "127.0.0.1", resolve);
  });
  const { port } = server.address() as { port: number };
  return {
    address: { host: "127.0.0.1", port },
    async close() {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
