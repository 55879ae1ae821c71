/** `holdfast config firewall`: the nftables rules of one host, from the topology. */
import { dirname, resolve } from "node:path";
import { type Command, InvalidArgumentError } from "commander";
import { addressesOf } from "../../agent/process/addresses.ts";
import { listenersOf } from "../../agent/process/listeners.ts";
import { possibleEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { isLocal, parseOrigin } from "../../core/config/decoding/units.ts";
import { hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { parsePeerNetworks, peerNetworks } from "../../host/network/nat.ts";
import { exit, fail } from "../exit.ts";
import { requireHost } from "../host-options.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { firewallRules } from "../topology/firewall.ts";
import { recordedRegion, recordedStateDir } from "../topology/host-directories.ts";
import { loadHostNetwork, networkOptions } from "../topology/host-network.ts";
import { defaultFile, fileFor, requireTopology } from "../topology/topology-file.ts";

interface Options {
  readonly host?: string;
  readonly clients?: readonly string[];
  readonly operators?: readonly string[];
}

export function register(program: Command): void {
  program
    .command("firewall")
    .description("print nftables rules that let only the topology's hosts reach Holdfast's internal ports")
    .argument("[file]", "topology file", defaultFile)
    .option("--host <name>", "host or region that the rules are for; default: this host")
    .option(
      "--clients <cidrs>",
      "networks that may reach the SQL listeners and TCP routes; default: all",
      parseNetworks,
    )
    .option(
      "--operators <cidrs>",
      "networks of operators, monitoring and health checks, which may reach the agent and the edge's admin port",
      parseNetworks,
    )
    .addOption(networkOptions.peerNetworks())
    .action(async (given: string, { host: named, clients = [], operators = [] }: Options) => {
      const file = fileFor(given);
      loadHostNetwork(dirname(resolve(file)));
      const stateDir = recordedStateDir(dirname(resolve(file)));
      const { topology } = stateDir ? effectiveTopology(file, stateDir) : requireTopology(file);
      const host = named ?? recordedRegion(file) ?? fail("name the host with --host", exit.usage);
      requireHost(topology, host, file);
      const hosts = [...(await peerAddresses(topology)), ...peerNetworks()];
      const scoped = [...hosts, ...clients, ...operators].find((source) => source.includes("%"));
      if (scoped)
        fail(
          `nftables addresses have no IPv6 zone: replace ${scoped} with ${scoped.replace(/%[^/]*/, "")}, which matches on every interface, or with an address that is not link-local`,
          exit.usage,
        );
      const listeners = listenersOf(topology, host, possibleEtcdMember(topology, host));
      const shared = listeners.find((one) =>
        listeners.some(({ port, audience }) => port === one.port && audience !== one.audience),
      );
      if (shared)
        fail(
          `the rules match ports, and port ${shared.port} of ${host} has listeners for different audiences: give each its own port`,
          exit.refused,
        );
      process.stdout.write(firewallRules(listeners, { hosts, clients, operators }));
    });
}

function parseNetworks(text: string, before: readonly string[] = []): readonly string[] {
  if (text.trim() === "") throw new InvalidArgumentError("Name at least one network, or omit the option.");
  try {
    return [...before, ...parsePeerNetworks(text)];
  } catch {
    throw new InvalidArgumentError("Write IP addresses or CIDR ranges, such as 10.1.0.0/24,2001:db8::/64.");
  }
}

async function peerAddresses(topology: Topology): Promise<readonly string[]> {
  const { store, edges } = topology;
  const names = [...hostsOf(topology).map(({ name }) => name), ...edges.map(hostOf)];
  const addresses = [
    ...names.flatMap((name) => listenersOf(topology, name, null)),
    ...(store.kind === "etcd" ? store.endpoints.flatMap((url) => parseOrigin(url) ?? []) : []),
  ];
  const found: string[] = [];
  for (const host of new Set(addresses.map((address) => address.host))) {
    if (isLocal(host) || host === "0.0.0.0" || host === "::") continue;
    const resolved = (await addressesOf(host)).filter((address) => !isLocal(address));
    if (resolved.length === 0)
      fail(
        `${host} does not resolve to the address of its host here, so the rules would lock it out: correct DNS or /etc/hosts`,
        exit.unreachable,
      );
    found.push(...resolved);
  }
  return found;
}
