/**
 * The resolver of a practice session's clients. It forwards queries to the edges, or returns empty responses
 * as a fault.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import type { DnsLayout } from "../layout.ts";
import { emptyDnsResponse } from "../net/host-names.ts";
import type { DemoResolver } from "../resolver.ts";

export interface PracticeDns extends DemoResolver {
  /** If true, every response has no addresses. */
  isEmpty: boolean;
}

const timeoutMs = 1000;

export async function startDnsServer({ resolverPort, serverPorts }: DnsLayout): Promise<PracticeDns> {
  const server = createSocket("udp4");
  const dns: PracticeDns = {
    isEmpty: false,
    port: resolverPort,
    addresses: async () => ["the addresses of all edges"],
    [Symbol.asyncDispose]: () => new Promise((resolve) => server.close(() => resolve())),
  };
  server.on("message", (query, { port, address }) => {
    if (dns.isEmpty) return server.send(emptyDnsResponse(query), port, address);
    const client = createSocket("udp4");
    const timer = setTimeout(() => client.close(), timeoutMs);
    client.once("message", (response) => {
      clearTimeout(timer);
      server.send(response, port, address);
      client.close();
    });
    client.on("error", () => undefined);
    // Use the first response, because some edges may be dead.
    for (const edge of serverPorts) client.send(query, edge, "127.0.0.1");
  });
  server.bind(resolverPort, "127.0.0.1");
  await once(server, "listening");
  return dns;
}
