/** Fetches the status on a best-effort basis, for commands that also work without agents. */
import { AgentClient, operatorConnector } from "../adapters/client.ts";
import { hostsOf } from "../core/model/hosts.ts";
import type { RegionView, StatusView } from "../core/model/status.ts";
import type { Address, Topology } from "../core/model/topology.ts";
import { readToken } from "../host/token.ts";

/** Returns the first responding agent's status, or null without a response or a token. */
export async function statusOf(topology: Topology, tokenFile: string): Promise<StatusView | null> {
  for (const { agent } of hostsOf(topology)) {
    const view = await statusAt(agent, tokenFile, 1000);
    if (view !== null) return view;
  }
  return null;
}

/**
 * Like `statusOf`, but marks unresponsive agents as dead, because a host that just stopped still has a fresh
 * heartbeat.
 */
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
    // The agent did not respond, or the token is missing or unreadable.
    return null;
  }
}
