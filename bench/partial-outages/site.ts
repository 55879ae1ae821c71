/** Services that use the lab's database from each region and fail on demand, and their users. All run in the benchmark's process. */
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { setTimeout as pause } from "node:timers/promises";
import { Pool } from "pg";
import { type RegionLayout, regionNames } from "../../src/lab/layout.ts";
import { machineAddress } from "../../src/lab/net/network.ts";
import { runTool } from "../../src/lab/net/tool.ts";
import type { Lab } from "../../src/lab/scenarios/lab.ts";

/** What a fault does to one request; null: nothing. */
export type Effect = { readonly delayMs?: number; readonly status?: number | "reset" } | null;
export type ServiceFault = (asked: { readonly region: string; readonly route: string }) => Effect;

export interface Sent {
  /** By `performance.now()`. */
  readonly at: number;
  readonly edge: string;
  /** Whether it failed, or took a second or more. */
  readonly isBad: boolean;
}

const routes = ["products", "cart", "search"];
const usualMs = 20;
const users = 8;

export class Site {
  /** Service -> its fault. Health checks always pass. */
  readonly faults = new Map<string, ServiceFault>();
  readonly #pools = new Map<string, Pool>();
  readonly #ports: readonly number[];
  readonly #connections = new Agent({ keepAlive: true });
  #addresses: readonly string[] = [];

  /** `ports`: a free one for each service and region, because services with one address would share a circuit breaker. */
  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** Starts the services on the machine's address in the lab's network, and returns the topology with them. They have all defaults. */
  addTo(topology: string, services: readonly string[]): string {
    const host = `${/agent: (\d+\.\d+)\./.exec(topology)?.[1]}.0.1`;
    const ports = [...this.#ports];
    const objectives = { availability: "99.9%", rto: "60s", rpo: "0s" };
    const documents = services.map((name) => {
      const endpoints = regionNames.map((region) => {
        const port = ports.pop();
        const server = createServer((asked, response) => void this.#respond(region, asked, response));
        server.keepAliveTimeout = 65_000;
        server.listen(port, host).unref();
        return { region, url: `http://${host}:${port}` };
      });
      const spec = { objectives, dataStores: ["orders-db"], endpoints };
      return JSON.stringify({ apiVersion: "holdfast/v1", kind: "Service", metadata: { name }, spec });
    });
    return [topology, ...documents].join("\n---\n");
  }

  /** Connects the services to the database, and gives each user an address on the lab's own bridge. */
  attach({ world, network }: Lab): void {
    for (const { name, host, ports } of world.layout.regions) {
      const pool = new Pool({ connectionString: world.databaseUrl(ports.edgeTcp, host), max: 4 });
      pool.on("error", () => undefined).on("connect", (client) => client.on("error", () => undefined));
      this.#pools.set(name, pool);
    }
    const { slot, link } = network.record;
    this.#addresses = Array.from({ length: users }, (_, n) => `${machineAddress(slot)}${n}`);
    for (const address of this.#addresses) runTool("ip", ["addr", "add", `${address}/16`, "dev", link]);
  }

  /** Sends `rate` requests a second to one edge until `stop`, whatever the responses. A quarter are writes. */
  async load(service: string, edge: RegionLayout, rate: number, stop: AbortSignal): Promise<Sent[]> {
    const sent: Promise<Sent>[] = [];
    for (let n = 0, began = performance.now(); !stop.aborted; n++) {
      await pause(Math.max(0, began + (1000 * n) / rate - performance.now()));
      const [path, user] = [`/${service}/${routes[n % routes.length]}`, n % (users - 1)];
      sent.push(this.send(edge, n % 4 === 0 ? "POST" : "GET", path, user));
    }
    return Promise.all(sent);
  }

  /** `user`: by default one that `load` does not use. */
  send(edge: RegionLayout, method: string, path: string, user = users - 1): Promise<Sent> {
    const at = performance.now();
    return new Promise((resolve) => {
      const end = (status = 0) =>
        resolve({ at, edge: edge.name, isBad: status !== 200 || 1000 <= performance.now() - at });
      const to = { host: edge.edgeHost, port: edge.ports.edge, method, path };
      const how = { localAddress: this.#addresses[user], signal: AbortSignal.timeout(10_000) };
      request({ ...to, ...how, agent: this.#connections }, (response) => end(response.resume().statusCode))
        .on("error", () => end())
        .end();
    });
  }

  async #respond(region: string, { url = "", method }: IncomingMessage, response: ServerResponse) {
    const [, service = "", route = ""] = url.split("/");
    if (route === "") return response.end();
    const { delayMs = usualMs, status } = this.faults.get(service)?.({ region, route }) ?? {};
    await pause(delayMs);
    if (status === "reset") return response.socket?.resetAndDestroy();
    if (status !== undefined) return response.writeHead(status).end();
    if (response.destroyed) return;
    const statement = method === "POST" ? "insert into visits default values" : "select max(id) from visits";
    const result = await this.#pools
      .get(region)
      ?.query(statement)
      .catch(() => undefined);
    return response.writeHead(result ? 200 : 500).end();
  }
}
