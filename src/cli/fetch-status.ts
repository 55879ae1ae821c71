/** What the agents say of a topology, for commands that work without them too. */
import { AgentClient, operatorConnector } from "../adapters/client.ts";
import { hostsOf } from "../core/model/hosts.ts";
import type { RegionView, StatusView } from "../core/model/status.ts";
import type { Address, Topology } from "../core/model/topology.ts";
import { readToken } from "../host/token.ts";

/** Of the first agent that answers; null: none does, or there is no token. */
export async function statusOf(topology: Topology, tokenFile: string): Promise<StatusView | null> {
  for (const { agent } of hostsOf(topology)) {
    const view = await statusAt(agent, tokenFile, 1000);
    if (view !== null) return view;
  }
  return null;
}

/** The same, but only agents that answer now are alive: the last heartbeat of a host that has just left is still fresh. */
export async function statusOfAll(topology: Topology, tokenFile: string): Promise<StatusView | null> {
  const voters = hostsOf(topology);
  const views = await Promise.all(voters.map(({ agent }) => statusAt(agent, tokenFile, 3000)));
  const view = views.find((one) => one !== null);
  if (view === undefined) return null;
  const silent = voters.filter((_, at) => views[at] === null).map(({ name }) => name);
  const checked = <T extends RegionView>(host: T): T =>
    silent.includes(host.name) ? { ...host, agentAlive: false } : host;
  const regions = view.regions.map((one) =>
    one.hosts ? { ...one, hosts: one.hosts.map(checked) } : checked(one),
  );
  return { ...view, regions };
}

export async function statusAt(
  address: Address,
  tokenFile: string,
  timeoutMs: number,
): Promise<StatusView | null> {
  try {
    const token = readToken(tokenFile);
    if (token === null) return null;
    const connector = operatorConnector([tokenFile]);
    return await AgentClient.ask({ address, token, timeoutMs, connector }, (client) => client.status());
  } catch {
    // No answer; or the token is another user's, or there is none yet.
    return null;
  }
}
