/** What runs on each host of a lab, and the hosts of the layouts of `holdfast init`. */
import { type Layout, starterHosts } from "../core/config/starter.ts";

export interface LabHost {
  readonly name: string;
  /** Makes this a further host of that region, in its own zone. Faults treat it like a region. */
  readonly neighbourOf?: string;
  /** What does not run here. */
  readonly lacks?: readonly HostPart[];
  /** As in `holdfast.yaml`. */
  readonly votes?: false;
}

export type HostPart = "postgres" | "service" | "edge" | "etcd";

/** The hosts of docs/guide/choose-a-layout.md, in the order in which `holdfast init` lists them. */
export function hostsOfLayout(
  layout: Layout,
  [home, remote, third]: readonly [string, string, string],
): readonly LabHost[] {
  const neighbours = starterHosts({ name: home, host: "", moreHosts: ["", ""], votesOnly: false })
    .slice(1)
    .map(({ name }) => ({ name, neighbourOf: home }));
  const witness: LabHost = { name: third, lacks: ["postgres", "service", "edge"] };
  switch (layout) {
    case "synchronous":
      return [{ name: home }, { name: remote }, witness];
    case "zones":
      return [
        { name: home },
        ...neighbours.map((host): LabHost => ({ ...host, lacks: ["etcd"] })),
        { name: remote },
        witness,
      ];
    case "two-regions":
      return [{ name: home }, ...neighbours, { name: remote, lacks: ["etcd"], votes: false }];
    default:
      return layout satisfies never;
  }
}

export function runs({ lacks }: LabHost, part: HostPart): boolean {
  return !lacks?.includes(part);
}

export function hostsWith<T extends LabHost>(part: HostPart, hosts: readonly T[]): readonly T[] {
  return hosts.filter((host) => runs(host, part));
}

export function regionNameOf({ name, neighbourOf = name }: LabHost): string {
  return neighbourOf;
}
