/**
 * Repeats the checks of `init` that a reboot or an update can invalidate. Its other ones have alerts of their own: PostgreSQL and its
 * extensions, free space, the control store, and a process that cannot listen or start.
 */
import type { HostProblem } from "../../../core/model/host-requirements.ts";
import { findProgram } from "../../../host/find-program.ts";
import { localAddressesOf } from "../../../host/network/listen.ts";
import { localHost } from "../../../host/network/nat.ts";
import { ownAddresses, unreachableNames } from "../addresses.ts";
import { listenersOf } from "../listeners.ts";
import type { AgentSetup } from "../setup.ts";

export async function checkSetup(
  { topology, region: host }: Pick<AgentSetup, "topology" | "region">,
  runsEtcd: boolean,
): Promise<readonly HostProblem[]> {
  const problems: HostProblem[] = [];
  const add = (code: string, about: string, text: string, advice: string) =>
    problems.push({ code, subject: `${host}/${about}`, severity: "warning", text, advice });
  // In Kubernetes or behind an anycast address, the edge has addresses that the agent lacks.
  const internal = listenersOf(topology, host, null).filter(({ process }) => process !== "the edge");
  const names = new Set(internal.map((listener) => listener.host));
  for (const { host: name, address } of await unreachableNames(names))
    add(
      "host-address",
      name,
      `${name} resolves to ${address} on ${host}, where other hosts cannot reach its processes`,
      "correct /etc/hosts and whatever writes it at boot, such as cloud-init's manage_etc_hosts, and restart Holdfast there",
    );
  for (const name of [...names].map(localHost))
    if ((await localAddressesOf(name).catch(() => null))?.length === 0)
      add(
        "host-address",
        name,
        `${name} is not an address of ${host}, which has ${ownAddresses().join(", ") || "none"}`,
        "give the host its address back, or change the topology",
      );
  if (runsEtcd && findProgram("etcd") === null)
    add("host-lacks", "tool/etcd", `${host} lacks the program etcd`, 'run "holdfast join --install" there');
  return problems;
}
