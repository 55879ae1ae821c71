/**
 * An HTTP proxy that gives a service in a private network namespace access to the Internet. Clients find it
 * through the usual proxy variables. If the host has a proxy of its own, the port forwards to that one.
 */
import { createServer, request as httpRequest, type IncomingMessage, type Server } from "node:http";
import type { Socket } from "node:net";
import { type Address, dial, joinSockets, pipeBoth } from "./relay.ts";

/** The conventional HTTP proxy port. */
export const proxyPort = 3128;
const defaultPorts: Readonly<Record<string, number>> = { "http:": 80, "https:": 443 };

/** Derives the service's proxy variables from the host's environment. */
export function proxyVariables(environment: NodeJS.ProcessEnv): readonly string[] {
  const { username = "", password = "" } = proxyOf(environment) ?? {};
  const login = username === "" ? "" : `${username}:${password}@`;
  const url = `http://${login}127.0.0.1:${proxyPort}`;
  const localHosts = "localhost,127.0.0.1,::1";
  return [
    ...["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"].map((name) => `${name}=${url}`),
    ...["NO_PROXY", "no_proxy"].map((name) => `${name}=${localHosts}`),
    "NODE_USE_ENV_PROXY=1",
  ];
}

/** Returns the host's own proxy, if it has one. */
export function machineProxy(environment: NodeJS.ProcessEnv): Address | null {
  const url = proxyOf(environment);
  return url && { host: url.hostname, port: Number(url.port) || (defaultPorts[url.protocol] ?? 80) };
}

function proxyOf({ HTTPS_PROXY, https_proxy, HTTP_PROXY, http_proxy }: NodeJS.ProcessEnv): URL | null {
  const text = HTTPS_PROXY || https_proxy || HTTP_PROXY || http_proxy || "";
  const url = text === "" || text.includes("://") ? text : `http://${text}`;
  return URL.canParse(url) ? new URL(url) : null;
}

/** `relaySocket` connects to the host's network. */
export function createOutboundProxy(relaySocket: string): Server {
  const server = createServer((request, response) => {
    const target = URL.canParse(request.url ?? "") ? new URL(request.url ?? "") : null;
    if (target?.protocol !== "http:") return void response.writeHead(400).end("this is a proxy");
    void dial({ host: target.hostname, port: Number(target.port) || 80 }, relaySocket).then((socket) => {
      if (socket === null) return response.writeHead(502).end(`${target.host} cannot be reached`);
      const upstreamRequest = httpRequest({
        method: request.method,
        path: target.pathname + target.search,
        headers: request.headers,
        createConnection: () => socket,
      });
      upstreamRequest.on("response", (upstreamResponse) => {
        response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.headers);
        upstreamResponse.pipe(response);
      });
      upstreamRequest.on("error", () => response.destroy());
      return request.pipe(upstreamRequest);
    });
  });
  server.on("connect", (request: IncomingMessage, client: Socket, head: Buffer) => {
    client.on("error", () => client.destroy());
    const [, host = "", port = ""] = /^\[?(.*?)\]?:(\d+)$/.exec(request.url ?? "") ?? [];
    void dial({ host, port: Number(port) }, relaySocket).then((socket) => {
      if (socket === null) return client.end("HTTP/1.1 502 Bad Gateway\r\n\r\n");
      client.write("HTTP/1.1 200 Connection Established\r\n\r\n");
      socket.write(head);
      joinSockets(client, socket);
      return pipeBoth(client, socket);
    });
  });
  return server;
}
