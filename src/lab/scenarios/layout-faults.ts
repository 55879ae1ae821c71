/** Places random faults on the hosts of a layout of `holdfast init`, and draws the outages that take several of its hosts. */
import type { Layout } from "../../core/config/starter.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { hostsWith, regionNameOf } from "../hosts.ts";
import { labHosts, regionNames } from "../layout.ts";
import type { ScenarioFault } from "./scenario.ts";

type Chance = () => number;

/** Share of the second faults that strike the host of the first. Two hosts often leave no majority, which exempts a round. */
const sameHostShare = 0.6;
/** Longer than a failover. */
const lossMs: SpanMs = 15_000;
/** A witness runs only an agent and etcd. */
const needsDatabaseHost = [
  "postgres",
  "fencer",
  "edge",
  "service",
  "primary-crash",
  "replication-cut",
  "gate-cut",
  "clients-cut",
];

/** The losses that a layout is chosen for, one round each: the primary's host, the first region, and two of three voters. */
export function lossesOf(layout: Layout): readonly (readonly ScenarioFault[])[] {
  const home = homeHostsOf(layout);
  const lose = (hosts: readonly string[]) =>
    hosts.map((at): ScenarioFault => ({ fault: "region-kill", at, after: 0, for: lossMs }));
  return [
    lose(["primary"]),
    ...(home.length > 1 ? [lose(home)] : []),
    ...(layout === "two-regions" ? [lose(home.slice(0, 2))] : []),
  ];
}

/** Takes all hosts of the first region at once, or in `two-regions` perhaps only two of them. */
export function drawOutage(layout: Layout, forMs: SpanMs, chance: Chance): readonly ScenarioFault[] {
  const home = homeHostsOf(layout);
  const spared = layout === "two-regions" && chance() < 0.5 ? pickFrom(home, chance) : null;
  const lost = home.filter((name) => name !== spared);
  const timing = { after: 0, for: forMs };
  // A partition leaves `two-regions` its majority, and a fault at the remote host covers that.
  const kinds = [
    "region-kill",
    "blackhole",
    "pause",
    ...(layout === "zones" ? (["link"] as const) : []),
  ] as const;
  const fault = pickFrom(kinds, chance);
  return lost.flatMap((at): readonly ScenarioFault[] => {
    if (fault === "pause") return [{ fault, at, process: "everything", ...timing }];
    if (fault === "link") return regionNames.slice(1).map((to) => ({ fault, at, to, ...timing }));
    return [{ fault, at, ...timing }];
  });
}

/** Moves each fault to a host that runs its target. `keepsFirst`: the first fault has its place already. */
export function placeInLayout(
  layout: Layout,
  faults: readonly ScenarioFault[],
  keepsFirst: boolean,
  chance: Chance,
): readonly ScenarioFault[] {
  const hosts = labHosts({ layout });
  const standbys = layout === "synchronous" ? ["standby"] : ["standby", "other-standby", "remote-standby"];
  const witness = layout === "two-regions" ? [] : ["witness"];
  // Without a living etcd member there is no leader.
  const leader = faults.some(({ fault }) => fault === "store-kill") ? [] : ["etcd-leader"];
  const placesFor = (target: string): readonly string[] => {
    if (target === "etcd") return [...leader, ...hostsWith("etcd", hosts).map(({ name }) => name)];
    const others = [...standbys, ...(needsDatabaseHost.includes(target) ? [] : [...witness, ...leader])];
    // Half of the faults strike the primary.
    return [...others, ...others.map(() => "primary")];
  };
  let firstPlace: string | undefined;
  const place = (fault: ScenarioFault): ScenarioFault => {
    if (fault.fault === "request")
      return fault.to === null ? fault : { ...fault, to: pickFrom(standbys, chance) };
    if (fault.fault === "link") return { ...fault, to: pickFrom([...standbys, ...witness], chance) };
    if (!("at" in fault)) return fault;
    const places = placesFor("process" in fault ? fault.process : fault.fault);
    const same = places.find((one) => one === firstPlace);
    return { ...fault, at: same && chance() < sameHostShare ? same : pickFrom(places, chance) };
  };
  return faults.map((fault, index) => {
    const placed = index === 0 && keepsFirst ? fault : place(fault);
    if ("at" in placed) firstPlace ??= placed.at;
    return placed;
  });
}

function homeHostsOf(layout: Layout): readonly string[] {
  return labHosts({ layout }).flatMap((host) => (regionNameOf(host) === regionNames[0] ? host.name : []));
}

export function pickFrom<T>(from: readonly T[], chance: Chance): T {
  return from[Math.floor(chance() * from.length)] as T;
}
