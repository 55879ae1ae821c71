/** Whether the control store survives when a host, or all hosts of a region, are switched off. */
import { dirname } from "node:path";
import { queryEtcdEndpoints } from "../adapters/adapters.ts";
import { parseOrigin } from "../core/config/decoding/units.ts";
import { hostsOf } from "../core/model/hosts.ts";
import { isInAnyScope, type Scope } from "../core/model/scope.ts";
import { scopesInMaintenance } from "../core/model/shutdown-blockers.ts";
import type { StatusView } from "../core/model/status.ts";
import type { Topology } from "../core/model/topology.ts";
import { majorityOf } from "../core/model/voters.ts";
import type { Connection, ConnectOptions } from "./connect.ts";
import { runningTopology } from "./topology/effective-topology.ts";
import { defaultFile } from "./topology/topology-file.ts";

const timeoutMs = 3000;

/** `storeQuorumProblem` for the topology and the status of a connection. */
export async function checkStoreQuorum(
  scope: Scope,
  connection: Connection,
  options: ConnectOptions,
): Promise<string | null> {
  const { state } = connection;
  const loaded = runningTopology(state?.topologyFile ?? options.topology ?? defaultFile);
  const secretsDir = dirname(state?.tokenFile ?? options.tokenFile ?? "/etc/holdfast/secrets/token");
  return storeQuorumProblem(
    loaded.topology,
    await connection.ask((client) => client.status()),
    scope,
    secretsDir,
  );
}

/**
 * Returns null if the store keeps its quorum, or has no member in the scope. Members on other hosts in
 * maintenance count as switched off.
 */
export async function storeQuorumProblem(
  topology: Topology,
  view: StatusView,
  scope: Scope,
  secretsDir: string,
): Promise<string | null> {
  if (topology.store.kind !== "etcd") return null;
  const { endpoints } = topology.store;
  const outside = (...scopes: readonly Scope[]) => {
    const stoppedHosts = hostsOf(topology).filter(({ region, name }) =>
      isInAnyScope(new Set(scopes), { region, hostName: name }),
    );
    return endpoints.filter(
      (url) => !stoppedHosts.some(({ agent }) => agent.host === parseOrigin(url)?.host),
    );
  };
  // On one machine all members have the same host.
  if ([endpoints.length, 0].includes(outside(scope).length)) return null;
  const others = outside(scope, ...scopesInMaintenance(view));
  const statuses = others.length === 0 ? [] : await queryEtcdEndpoints(others, secretsDir, timeoutMs);
  const [alive, needed] = [statuses.filter((status) => status !== null).length, majorityOf(endpoints)];
  return needed <= alive ? null : `${alive} members of etcd would be alive, and its quorum is ${needed}`;
}
