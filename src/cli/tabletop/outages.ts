/** The outages of a tabletop exercise. Each is filed under the name of the drill that has the same fault. */
import { failureScopes, hostOf, hostsIn } from "../../core/model/hosts.ts";
import type { HostName, RegionName } from "../../core/model/id.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import type { FaultKind } from "../../sim/fault.ts";

export interface Outage {
  readonly name: string;
  /** A fault or scenario of `failureKinds`. */
  readonly failure: string;
  /** The root cause, which the players learn at the end. */
  readonly cause: string;
  /** The region that is lost as a whole, so that its plans apply. */
  readonly region: RegionName | null;
  readonly faults: readonly HostFault[];
}

export interface HostFault {
  /** `cut` separates the hosts from all others. */
  readonly kind: FaultKind;
  readonly hosts: readonly HostName[];
  readonly afterSeconds?: number;
}

/** Returns the outages that this topology can have, while the first promotable member is the primary. */
export function outagesOf(topology: Topology, { members }: DataStore): readonly Outage[] {
  const primary = members.find(({ promotable }) => promotable);
  if (!primary) return [];
  const { region, name: member } = primary;
  const [host, zone, { hosts }] = failureScopes(topology, primary);
  const standby = members.find((one) => one.region !== region)?.region;
  const all = (of: RegionName) => hostsIn(topology, of).map(({ name }) => name);
  const outage = (
    name: string,
    failure: string,
    cause: string,
    lost: RegionName | null,
    ...faults: HostFault[]
  ) => ({
    name,
    failure,
    cause,
    region: lost,
    faults,
  });
  const powerCut = (off: readonly HostName[]) => ({ kind: "kill-region", hosts: off }) as const;
  const local = [hostOf(primary)];
  return [
    outage("region", "region-kill", `${region} lost power`, region, powerCut(hosts)),
    zone.hosts.length < hosts.length &&
      outage(
        "zone",
        "power-cut-at-primary",
        `zone ${zone.name} of ${region} lost power`,
        null,
        powerCut(zone.hosts),
      ),
    1 < zone.hosts.length &&
      outage("host", "power-cut-at-primary", `${host.name} lost power`, null, powerCut(local)),
    hosts.length < votersOf(topology).length &&
      outage("partition", "blackhole-primary", `${region} was cut off from the network`, region, {
        kind: "cut",
        hosts,
      }),
    outage("hang", "region-freeze", `the hosts of ${region} froze`, region, { kind: "pause-region", hosts }),
    outage("crash", "primary-crash", `PostgreSQL crashed on ${member}`, null, {
      kind: "kill-postgres",
      hosts: local,
    }),
    outage("disk", "disk-hang", `the disk of ${member} stopped completing writes`, null, {
      kind: "storage-stalled",
      hosts: local,
    }),
    outage("control-store", "store-loss", "the control store stopped responding", null, {
      kind: "store-down",
      hosts: local,
    }),
    standby !== undefined &&
      outage("standby", "region-kill", `${standby} lost power`, standby, powerCut(all(standby))),
    standby !== undefined &&
      members.some((one) => one.promotable && one.region !== region && one.region !== standby) &&
      outage(
        "two-regions",
        "second-loss-kill",
        `${standby} lost power, and ${region} 20 s later`,
        region,
        powerCut(all(standby)),
        { ...powerCut(hosts), afterSeconds: 20 },
      ),
  ].filter((one) => one !== false);
}
