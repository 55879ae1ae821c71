/** Draws rounds of faults from a seed: kind, place, time and duration. Each round has one or two faults, and each fault ends. */
import { neighbourName, regionNames } from "../layout.ts";
import type { DiskFault } from "../net/disk.ts";
import { areLinksPlain, seedThroughHubMegabytesPerSecond } from "../net/hub.ts";
import type { LabTopology } from "./lab.ts";
import { drawOutage, pickFrom, placeInLayout } from "./layout-faults.ts";
import type { Scenario, ScenarioFault } from "./scenario.ts";

type Kind = Exclude<
  ScenarioFault["fault"],
  | DiskFault["kind"]
  | "power-cut"
  | "member-wiped"
  | "pages-damaged"
  | "clock-wrong"
  | "names-lost"
  | "topology-broken"
  | "machine-busy"
  | "request"
  | "backup"
>;
type Planned = Extract<ScenarioFault, { fault: "request" }>;

const networkKinds: readonly Kind[] = [
  "blackhole",
  "cut-in",
  "cut-out",
  "link",
  "replication-cut",
  "gate-cut",
  "flap",
  "loss",
  "clients-cut",
];
const kinds: readonly Kind[] = [
  ...networkKinds,
  "pause",
  "process-kill",
  "region-kill",
  "primary-crash",
  "store-kill",
  "etcd-leader-moved",
];
const places = ["primary", "primary", "standby", "other-standby", "etcd-leader"] as const;
const processes = ["agent", "edge", "etcd", "fencer", "service", "postgres", "everything"] as const;
const processesAlone = ["agent", "edge", "etcd", "fencer", "service"] as const;
const flapping = { down: 2500, up: 3500 };
const lossesPercent = [5, 20, 50] as const;

/** Share of the rounds with a second fault, which may begin during the first. */
const secondFaultShare = 0.4;
/** Share of the rounds with a planned change of primary, before, during or after the faults: sessions move then. */
const plannedShare = 0.5;
const plannedKinds = ["switchover", "switchover", "failback", "restart"] as const;
/** Share of the lost hosts that become the loss of the whole region with two zones. */
const bothZonesShare = 0.4;
/** Share of the rounds that take several hosts of a layout with zones at once. */
const outageShare = 0.06;
const witnessShare = 0.15;
const plannedAfterMs = 8000;
const plannedWithinMs = 12_000;
/** From shorter than any lease to longer than a failover with `balanced`. */
const shortestMs = 500;
const longestMs = 15_000;
/** A lasting fault outlasts the limits of `availability.ts`, so that its round cannot pass by waiting for the end. */
const lastingMs = 40_000;
const lastingShare = 0.3;
/** The others are over in a moment, or leave no healthy majority. */
const lastingKinds: readonly ScenarioFault["fault"][] = [...networkKinds, "pause", "region-kill"];
const apartMs = 6000;
/** During two faults there may be no member that can write. So this covers both faults and the time of a failover after them. */
const resumesWithinMs = 30_000;
/** On two busy cores, a killed host took up to 38 s to start, and three at once took 50 s. */
const hostStartMaxMs = 60_000;

/**
 * The expectations of every round: no lost write (or none older than the RPO), no doubled write, never two writers, and full
 * redundancy afterwards. `given` is the first fault, if that is not to be drawn, or the faults of one loss, which is then the whole round.
 */
export function drawRound(
  chance: () => number,
  round: number,
  topology: LabTopology,
  links: Scenario["links"],
  isInstalled = false,
  given?: ScenarioFault | readonly ScenarioFault[],
): Scenario {
  const hasZones = isInstalled || topology.replication === "zones";
  const { faults, events } =
    given && !("fault" in given)
      ? { faults: given, events: 1 }
      : drawFaults(chance, topology, hasZones, given);
  // TLS, edge workers, archives and the relay that adds the distance take their share of two cores.
  const rate = hasZones ? 10 : 30;
  return {
    name: `round-${round}`,
    about: faults.map(describe).join("; "),
    topology,
    links,
    load: { ordersPerSecond: rate, readsPerSecond: rate },
    etcdLeader: null,
    faults: [...faults],
    expect: {
      promotion: "allowed",
      leaderChangesMax: 2 * events + 1,
      writeGapMax: plannedMs(faults) + resumesWithinMs,
      oldPrimaryAcksMax: null,
      // Faults in two regions may leave no way to serve a request. `availability.ts` limits the other rounds.
      safeFailedMax: Number.MAX_SAFE_INTEGER,
      // With an RPO, the age of the lost writes counts, and not their number.
      lostMax: topology.replication === "synchronous" ? 0 : Number.MAX_SAFE_INTEGER,
      wholeWithin: 120_000,
      statusSays: null,
    },
  };
}

/** The faults of an outage count as one of the `events`. */
function drawFaults(
  chance: () => number,
  { layout }: LabTopology,
  hasZones: boolean,
  given?: ScenarioFault,
): { readonly faults: readonly ScenarioFault[]; readonly events: number } {
  if (layout && layout !== "synchronous" && !given && chance() < outageShare)
    return {
      faults: drawOutage(layout, chance() < lastingShare ? lastingMs : drawDuration(chance), chance),
      events: 1,
    };
  const first = given ?? drawFault(chance, 0);
  const isLasting = lastingKinds.includes(first.fault) && chance() < lastingShare;
  const drawn = [isLasting ? { ...first, for: lastingMs } : first];
  if (!isLasting && chance() < secondFaultShare) drawn.push(drawBeside(first, chance));
  if (chance() < plannedShare) drawn.push(drawPlanned(chance));
  let faults: readonly ScenarioFault[] = drawn;
  if (layout) {
    const varied = drawn.map((fault) => (fault.fault === "request" ? withAnyKind(fault, chance) : fault));
    faults = placeInLayout(layout, varied, given !== undefined, chance);
  } else if (hasZones)
    faults = drawn.flatMap((fault, index) =>
      given && index === 0 ? fault : fitToInstallation(fault, chance),
    );
  return { faults, events: faults.length };
}

/** One part of the list of every fault that can strike the primary's host. The parts are the same for every seed. */
export function faultsAtPrimary(chance: () => number, part: number, parts: number): readonly ScenarioFault[] {
  const common = () => ({ at: "primary", after: 0, for: Math.round(longestMs * (0.5 + chance() / 2)) });
  const variantsOf = (fault: Kind): readonly ScenarioFault[] => {
    switch (fault) {
      case "link":
        return [{ fault, to: "standby", ...common() }];
      case "loss":
        return lossesPercent.map((percent) => ({ fault, percent, ...common() }));
      case "flap":
        return [{ fault, ...flapping, ...common() }];
      case "pause":
        return processes.filter(runsBesideEveryMember).map((process) => ({ fault, process, ...common() }));
      case "process-kill":
        return processesAlone
          .filter(runsBesideEveryMember)
          .map((process) => ({ fault, process, ...common() }));
      case "store-kill":
      case "etcd-leader-moved":
        return [];
      default:
        return [{ fault, ...common() }];
    }
  };
  return kinds.flatMap(variantsOf).filter((_, index) => index % parts === part - 1);
}

/** The host of a second zone has neither of these. */
function runsBesideEveryMember(process: string): boolean {
  return process !== "etcd" && process !== "service";
}

/** A host refuses all certificates if its clock is further behind than their backdating of an hour. */
const clockErrorsMs = [-1_800_000, -120_000, 120_000, 86_400_000];
const clockStepShare = 0.3;

/** Makes a lost host also lose its unsynced data, and steps a clock beside some rounds. The round's limits stay. */
export function withPowerFaults(scenario: Scenario, chance: () => number): Scenario {
  // A disk cannot fail again before it has been repaired.
  const isAlone =
    new Set(scenario.faults.flatMap(({ fault, after }) => (fault === "region-kill" ? after : []))).size === 1;
  const faults = scenario.faults.map(
    (one): ScenarioFault => (one.fault === "region-kill" && isAlone ? { ...one, fault: "power-cut" } : one),
  );
  if (chance() < clockStepShare) {
    const [at, by] = [pickFrom(["primary", "standby"], chance), pickFrom(clockErrorsMs, chance)];
    faults.unshift({ fault: "clock-wrong", at, by, after: 0, for: plannedMs(faults) });
  }
  return { ...scenario, faults, about: faults.map(describe).join("; ") };
}

/** pg_rewind copies all of the primary's WAL, which grows during a run, and a lab with distance limits the rate of that copy. */
export function withRewindTime(scenario: Scenario, walBytes: number): Scenario {
  if (areLinksPlain(scenario.links)) return scenario;
  const copyMs = Math.round(walBytes / (seedThroughHubMegabytesPerSecond * 1000));
  return { ...scenario, expect: { ...scenario.expect, wholeWithin: scenario.expect.wholeWithin + copyMs } };
}

/** A killed host is back when its processes run, which is later than planned. `lastedMs`: from the first fault until then. */
export function withHostStartTime(scenario: Scenario, lastedMs: number): Scenario {
  const { faults, expect } = scenario;
  if (!faults.some(({ fault }) => fault === "region-kill" || fault === "power-cut")) return scenario;
  const startMs = Math.min(hostStartMaxMs, Math.max(0, Math.round(lastedMs - plannedMs(faults))));
  return { ...scenario, expect: { ...expect, writeGapMax: expect.writeGapMax + startMs } };
}

function plannedMs(faults: readonly ScenarioFault[]): number {
  return Math.max(...faults.map((fault) => fault.after + fault.for));
}

/** Adds the faults and operations of a lab with zones and a witness, and moves each fault to a host that runs its process. */
function fitToInstallation(fault: ScenarioFault, chance: () => number): readonly ScenarioFault[] {
  const [west, central] = regionNames;
  if (fault.fault === "request") return [withAnyKind(fault, chance)];
  if (!("at" in fault) || fault.fault === "link") return [fault];
  const at = (place: string) => ({ ...fault, at: place });
  const target = "process" in fault ? fault.process : fault.fault;
  if (target === "service") return [at(pickFrom([west, central], chance))];
  if (target === "etcd") return [fault.at === "etcd-leader" ? fault : at(pickFrom(regionNames, chance))];
  if (["postgres", "fencer", "primary-crash", "replication-cut", "gate-cut"].includes(target))
    return [fault.at === "etcd-leader" ? at("primary") : fault];
  if (["blackhole", "region-kill", "everything"].includes(target) && chance() < bothZonesShare)
    return [at(west), at(neighbourName)];
  return [chance() < witnessShare ? at("witness") : fault];
}

function withAnyKind(switchover: Planned, chance: () => number): Planned {
  const kind = pickFrom(plannedKinds, chance);
  return kind === "switchover" ? switchover : { ...switchover, kind, to: null };
}

function drawDuration(chance: () => number): number {
  return Math.round(shortestMs * (longestMs / shortestMs) ** chance());
}

function drawPlanned(chance: () => number): Planned {
  const to = chance() < 0.5 ? "standby" : "other-standby";
  const after = Math.round(chance() * plannedAfterMs);
  return {
    fault: "request",
    kind: "switchover",
    to,
    ends: "anyhow",
    because: "",
    after,
    for: plannedWithinMs,
  };
}

/** Without a living etcd member there is no leader, so faults that need one are not combined with `store-kill`. */
function drawBeside(first: ScenarioFault, chance: () => number): ScenarioFault {
  for (;;) {
    const second = drawFault(chance, apartMs);
    const pair = [first, second];
    if (pair.some(({ fault }) => fault === "store-kill") && pair.some(needsLeader)) continue;
    if (!pair.every(({ fault }) => networkKinds.some((kind) => kind === fault))) return second;
    // Two faults of the network may drop the same packets, and the newer entry replaces the older one. So the second lasts at
    // least as long as the first.
    return { ...second, for: Math.max(second.for, first.after + first.for - second.after) };
  }
}

function needsLeader(fault: ScenarioFault): boolean {
  return fault.fault === "etcd-leader-moved" || ("at" in fault && fault.at === "etcd-leader");
}

function drawFault(chance: () => number, afterUpToMs: number): ScenarioFault {
  const pick = <T>(from: readonly T[]): T => pickFrom(from, chance);
  const kind = pick(kinds);
  const at = pick(places);
  const timing = { after: Math.round(chance() * afterUpToMs), for: drawDuration(chance) };
  switch (kind) {
    case "link":
      return { fault: kind, at: "primary", to: pick(["standby", "other-standby"]), ...timing };
    case "loss":
      return { fault: kind, at, percent: pick(lossesPercent), ...timing };
    case "flap":
      return { fault: kind, at, ...flapping, ...timing };
    case "pause":
      return { fault: kind, at, process: pick(processes), ...timing };
    case "process-kill":
      return { fault: kind, at, process: pick(processesAlone), ...timing };
    case "store-kill":
    case "etcd-leader-moved":
      return { fault: kind, ...timing };
    default:
      return { fault: kind, at, ...timing };
  }
}

function describe(fault: ScenarioFault): string {
  if (fault.fault === "request") return `${fault.kind} after ${(fault.after / 1000).toFixed(1)} s`;
  const where = "at" in fault ? ` at ${fault.at}` : "";
  const to = "to" in fault ? ` to ${fault.to}` : "";
  const what =
    "process" in fault ? ` of ${fault.process}` : "percent" in fault ? ` of ${fault.percent} %` : "";
  return `${fault.fault}${what}${where}${to} after ${(fault.after / 1000).toFixed(1)} s for ${(fault.for / 1000).toFixed(1)} s`;
}
