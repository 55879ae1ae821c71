/**
 * `node node-proxy.ts NAME FOLDER ORIGIN_PORT`: runs a Node proxy package as a process; FOLDER holds its
 * `node_modules`.
 */
import { Agent, createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

const [name = "", folder = "", originPort = ""] = process.argv.slice(2);
const load = createRequire(join(folder, "package.json"));
const origin = `http://127.0.0.1:${originPort}`;

interface Proxy {
  web(request: IncomingMessage, response: ServerResponse): void;
  on(
    event: "error",
    listener: (error: Error, request: IncomingMessage, response: ServerResponse) => void,
  ): void;
}

/** The part of their API that is used here; the packages are not installed when types are checked. */
interface ProxyPackage {
  createProxyServer(options: { readonly target: string; readonly agent: Agent }): Proxy;
}

interface FastifyServer {
  register(plugin: unknown, options: { readonly upstream: string }): void;
  listen(address: { readonly port: number; readonly host: string }): Promise<string>;
}

if (name === "@fastify/http-proxy") {
  const server = (load("fastify") as () => FastifyServer)();
  server.register(load(name), { upstream: origin });
  console.log(new URL(await server.listen({ port: 0, host: "127.0.0.1" })).port);
} else {
  // Keep-alive, as for all other proxies here. Without it, the benchmark would measure connection setup.
  const agent = new Agent({ keepAlive: true, maxSockets: 512 });
  const proxy = (load(name) as ProxyPackage).createProxyServer({ target: origin, agent });
  proxy.on("error", (_error, _request, response) => response.writeHead(502).end());
  const server = createServer((request, response) => proxy.web(request, response));
  server.listen(0, "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
}
