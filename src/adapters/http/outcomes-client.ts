/** Reads users' outcomes from edges and other agents, on connections of its own, so that no lease message waits behind them. */

import { urlOf } from "../../core/model/address.ts";
import type { Address } from "../../core/model/topology.ts";
import type { WritesInFlight } from "../../core/model/traffic/data-plane.ts";
import { Agent } from "../../host/network/undici.ts";
import type { Connector } from "../../host/trust/connector.ts";
import type { OutcomeSources } from "../../ports/outcomes.ts";
import { request } from "./request.ts";

interface Source {
  readonly name: string;
  readonly address: Address;
  readonly connector: Connector;
}

interface Options {
  readonly edges: readonly Source[];
  readonly agents: readonly Source[];
  /** Read at each call, because it may change. */
  readonly token: string;
}

/** A service takes about 200 bytes for each edge. */
const maxResponseSize = 8 * 1024 * 1024;

export function openOutcomeSources(options: Options): OutcomeSources {
  const connect = ({ name, address, connector }: Source) => ({
    name,
    url: urlOf(address),
    dispatcher: new Agent({ connect: connector, connections: 1, keepAliveTimeout: 30_000, maxResponseSize }),
  });
  const edges = options.edges.map(connect);
  const agents = options.agents.map(connect);
  const find = (all: typeof edges, name: string) => {
    const found = all.find((one) => one.name === name);
    if (!found) throw new Error(`the topology has no address for ${name}`);
    return found;
  };
  return {
    async readEdge(edge, signal) {
      const { url, dispatcher } = find(edges, edge);
      return bodyOf(await request(`${url}/v1/outcomes`, { method: "GET", signal, dispatcher }));
    },
    async readWrites(edge, signal) {
      const { url, dispatcher } = find(edges, edge);
      return (await bodyOf(
        await request(`${url}/v1/writes`, { method: "GET", signal, dispatcher }),
      )) as WritesInFlight;
    },
    async readAgent(host, wanted, signal) {
      const { url, dispatcher } = find(agents, host);
      const headers = { "content-type": "application/json", authorization: `Bearer ${options.token}` };
      const body = JSON.stringify({ edges: wanted });
      return bodyOf(
        await request(`${url}/v1/peer/outcomes`, { method: "POST", headers, body, signal, dispatcher }),
      );
    },
    async close() {
      await Promise.all([...edges, ...agents].map(({ dispatcher }) => dispatcher.destroy()));
    },
  };
}

async function bodyOf({ statusCode, body }: Awaited<ReturnType<typeof request>>): Promise<unknown> {
  if (statusCode === 200) return body.json();
  await body.dump();
  throw new Error(`status ${statusCode}`);
}
