/** A DNS server and many instances of a service for tests of discovery, and clients that count what fails. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import type { Endpoint } from "../../../src/core/model/topology.ts";
import type { InstanceSource } from "../../../src/core/model/traffic/instances.ts";

export type DnsRecord =
  | { readonly type: "A" | "AAAA"; readonly bytes: readonly number[] }
  | {
      readonly type: "SRV";
      readonly target: string;
      readonly port: number;
      readonly weight?: number;
      readonly priority?: number;
    };

export interface DnsServer extends AsyncDisposable {
  readonly address: string;
  /** A name without an entry does not exist. */
  readonly records: Map<string, readonly DnsRecord[]>;
  /** True: every query gets SERVFAIL. */
  fails: boolean;
}

const types = { A: 1, AAAA: 28, SRV: 33 };
const word = (value: number) => [value >> 8, value & 255];

export async function startDns(): Promise<DnsServer> {
  const socket = createSocket("udp4").bind(0, "127.0.0.1");
  await once(socket, "listening");
  const server: DnsServer = {
    address: `127.0.0.1:${socket.address().port}`,
    records: new Map([["host.test", [{ type: "A", bytes: [127, 0, 0, 1] }]]]),
    fails: false,
    [Symbol.asyncDispose]: () => new Promise((resolve) => socket.close(resolve)),
  };
  let turn = 0;
  socket.on("message", (query, { port, address }) => {
    const labels: string[] = [];
    let at = 12;
    for (; query[at] !== 0; at += (query[at] as number) + 1)
      labels.push(query.toString("latin1", at + 1, at + 1 + (query[at] as number)));
    const all = server.records.get(labels.join(".").toLowerCase());
    const found = server.fails
      ? []
      : (all ?? []).filter(({ type }) => types[type] === query.readUInt16BE(at + 1));
    // Rotated, as real servers do.
    if (turn++ % 2 === 1) found.reverse();
    const answers = found.flatMap((record) => {
      const data = dataOf(record);
      return [0xc0, 12, ...word(types[record.type]), 0, 1, 0, 0, 0x0e, 0x10, ...word(data.length), ...data];
    });
    const code = server.fails ? 2 : all ? 0 : 3;
    const head = [...query.subarray(0, 2), 0x85, 0x80 | code, 0, 1, ...word(found.length), 0, 0, 0, 0];
    socket.send(Buffer.from([...head, ...query.subarray(12, at + 5), ...answers]), port, address);
  });
  return server;
}

function dataOf(record: DnsRecord): readonly number[] {
  if (record.type !== "SRV") return record.bytes;
  const { priority = 0, weight = 0, port, target } = record;
  const name = target.split(".").flatMap((label) => [label.length, ...Buffer.from(label)]);
  return [...word(priority), ...word(weight), ...word(port), ...name, 0];
}

export const srvName = "_http._tcp.orders.test";

export function srvRecords(instances: readonly { readonly port: number }[]): readonly DnsRecord[] {
  return instances.map(({ port }) => ({ type: "SRV", target: "host.test", port }));
}

export function srvSource({ address }: DnsServer): InstanceSource {
  return {
    url: `http://${srvName}`,
    healthPath: "/healthz",
    weight: 1,
    discover: "srv",
    nameservers: [address],
  };
}

export function listedSource({ port }: { readonly port: number }, weight = 1): InstanceSource {
  return { url: `http://127.0.0.1:${port}`, healthPath: "/healthz", weight };
}

export function endpointOf(region: string, instances: readonly InstanceSource[]): Endpoint {
  return { region, url: instances[0]?.url ?? "", healthPath: "/healthz", weight: 1, instances };
}

/** Responds with its port. `/slow` waits for `release`. */
export class TestInstance implements AsyncDisposable {
  host = "127.0.0.1";
  port = 0;
  isReady = true;
  served = 0;
  checked = 0;
  servedAt = 0;
  readonly slow: (() => void)[] = [];
  #server: Server | null = null;

  async start(): Promise<this> {
    const server = createServer((request, response) => {
      request.resume();
      if (request.url === "/healthz") {
        this.checked++;
        response.writeHead(this.isReady ? 200 : 503).end();
        return;
      }
      this.served++;
      this.servedAt = performance.now();
      const respond = () => response.end(String(this.port));
      if (request.url === "/slow") this.slow.push(respond);
      else setTimeout(respond, 5);
    }).listen(this.port, this.host);
    await once(server, "listening");
    this.port = (server.address() as AddressInfo).port;
    this.#server = server;
    return this;
  }

  /** As a killed process: requests in flight are lost. */
  async [Symbol.asyncDispose](): Promise<void> {
    const server = this.#server;
    this.#server = null;
    if (server) await new Promise((resolve) => server.close(resolve).closeAllConnections());
  }
}

export async function startInstances(count: number): Promise<TestInstance[] & AsyncDisposable> {
  const all = await Promise.all(Array.from({ length: count }, () => new TestInstance().start()));
  return Object.assign(all, {
    [Symbol.asyncDispose]: async () => void (await Promise.all(all.map((one) => one[Symbol.asyncDispose]()))),
  });
}

export interface Load extends AsyncDisposable {
  methods: readonly string[];
  sent: number;
  readonly failures: string[];
  readonly regions: Set<string | null>;
}

export function startLoad(base: string, methods: readonly string[], clients = 8): Load {
  let isOver = false;
  const load: Load = {
    methods,
    sent: 0,
    failures: [],
    regions: new Set(),
    [Symbol.asyncDispose]: async () => {
      isOver = true;
      await running;
    },
  };
  const client = async () => {
    while (!isOver) {
      const method = load.methods[load.sent++ % load.methods.length] as string;
      try {
        const response = await fetch(base, { method, ...(method === "POST" && { body: "order" }) });
        const text = await response.text();
        load.regions.add(response.headers.get("x-holdfast-region"));
        if (response.status !== 200) load.failures.push(`${method} ${response.status} ${text}`);
      } catch (error) {
        load.failures.push(`${method} ${String((error as Error).cause)}`);
      }
      await pause(20);
    }
  };
  const running = Promise.all(Array.from({ length: clients }, client));
  return load;
}
