/**
 * Creates, describes and removes separate networks for regions and clients.
 *
 *     region   10.77.1.2  ──┐
 *     region   10.77.2.2  ──┤  bridge, in a namespace     the machine's own network,
 *     region   10.77.3.2  ──┼── of its own (hub) ──────── 10.77.0.1: for looking only
 *     clients  10.77.100.2 ─┘
 *
 * - The machine's own network gets only one link (`hfSLOT`). No packet leaves the machine, and nothing is forwarded.
 *   The bridge has its own namespace, because the machine's firewall (such as Docker's) would otherwise filter its frames.
 * - NETWORK-2. Each namespace belongs to one lab: all processes in it were started by that lab, and end with it.
 * - NETWORK-3. The machine's own link is never cut, so that processes in an isolated region can still be inspected.
 */
import { textIn } from "../../host/files/best-effort.ts";
import { signalTo } from "../../host/signal.ts";
import { installFilter } from "./filter.ts";
import type { NetworkSite } from "./site.ts";
import { runTool, sleepSync, tryTool } from "./tool.ts";

/** Enough to remove the whole network. It is written down before anything is created. */
export interface NetworkRecord {
  readonly slot: number;
  /** Names in /run/netns. */
  readonly namespaces: readonly string[];
  /** Name of the link in the machine's own network. */
  readonly link: string;
}

export interface Network {
  readonly record: NetworkRecord;
  readonly regions: readonly NetworkSite[];
  readonly clients: NetworkSite;
}

/** Most labs at the same time on one machine. Each uses its own 10.N.0.0/16. */
const slotCount = 8;
const firstNet = 77;
const clientsNumber = 100;

export function describeNetwork(slot: number, regionNames: readonly string[]): Network {
  const net = `10.${firstNet + slot}`;
  const place = (name: string, number: number): NetworkSite => {
    const namespace = `hf${slot}-${name}`;
    return {
      name,
      namespace,
      address: `${net}.${number}.2`,
      prefix: ["nsenter", `--net=/run/netns/${namespace}`],
    };
  };
  const regions = regionNames.map((name, index) => place(name, index + 1));
  const clients = place("clients", clientsNumber);
  return {
    record: {
      slot,
      namespaces: [hubOf(slot), ...[...regions, clients].map(({ namespace }) => namespace)],
      link: `hf${slot}`,
    },
    regions,
    clients,
  };
}

/** The machine's own address as the places see it (NETWORK-3). */
export function machineAddress(slot: number): string {
  return `10.${firstNet + slot}.0.1`;
}

/** An unused address. */
export function unusedAddress(slot: number): string {
  return `10.${firstNet + slot}.0.253`;
}

export function subnetOf(slot: number): string {
  return `10.${firstNet + slot}.0.0/16`;
}

/** The namespace of the bridge. Its name also reserves the slot, because the kernel creates each name only once. */
export function hubOf(slot: number): string {
  return `hf${slot}-hub`;
}

/**
 * Takes a free slot, or throws if there is none. The caller must write it down before anything else. `claim`:
 * a further check if networks alone do not show that a slot is taken. It returns false for a taken slot.
 */
export function takeSlot(claim: (slot: number) => boolean = () => true): number {
  const why: string[] = [];
  for (let slot = 0; slot < slotCount; slot++) {
    if (!claim(slot)) {
      why.push(`lab ${slot} already exists`);
      continue;
    }
    const subnet = subnetOf(slot);
    const routes = ["root", "match"]
      .map((how) => runTool("ip", ["-4", "route", "show", how, subnet]))
      .join("")
      .split("\n")
      .filter((line) => line !== "" && !line.startsWith("default"));
    if (routes[0] !== undefined) {
      why.push(`${subnet} already has a route: ${routes[0].trim()}`);
      continue;
    }
    const taken = tryTool("ip", ["netns", "add", hubOf(slot)]);
    if (taken.kind === "done") return slot;
    if (!taken.because.includes("File exists")) throw new Error(taken.because);
    why.push(`${hubOf(slot)} already exists`);
  }
  throw new Error(
    `no network is free for another lab (${why.join("; ")}); "holdfast test lab down --all" removes leftovers of other labs`,
  );
}

/** Creates the network in a slot that the caller has taken. All places reach one another, and the machine reaches all of them. */
export function makeNetwork(network: Network): void {
  const { slot, link } = network.record;
  const hub = hubOf(slot);
  const ip = (...args: string[]) => runTool("ip", args);
  ip("-n", hub, "link", "add", "name", "bridge", "type", "bridge");
  ip("-n", hub, "link", "set", "bridge", "up");
  for (const [index, place] of [...network.regions, network.clients].entries()) {
    const port = `port${index + 1}`;
    ip("netns", "add", place.namespace);
    ip(
      "-n",
      hub,
      "link",
      "add",
      "name",
      port,
      "type",
      "veth",
      "peer",
      "name",
      "eth0",
      "netns",
      place.namespace,
    );
    ip("-n", hub, "link", "set", port, "master", "bridge", "up");
    ip("-n", place.namespace, "addr", "add", `${place.address}/16`, "dev", "eth0");
    ip("-n", place.namespace, "link", "set", "lo", "up");
    ip("-n", place.namespace, "link", "set", "eth0", "up");
    installFilter(place);
  }
  ip("link", "add", "name", link, "type", "veth", "peer", "name", "port0", "netns", hub);
  ip("-n", hub, "link", "set", "port0", "master", "bridge", "up");
  ip("addr", "add", `${machineAddress(slot)}/16`, "dev", link);
  ip("link", "set", link, "up");
}

/** All processes in these namespaces (NETWORK-2). */
export function processesIn(record: NetworkRecord): number[] {
  return record.namespaces.flatMap((namespace) => {
    const told = tryTool("ip", ["netns", "pids", namespace]);
    return told.kind === "done" ? told.output.split(/\s+/).filter(Boolean).map(Number) : [];
  });
}

/** Kills the processes in the network and removes it. Missing parts are no error. Throws if a part stays. */
export function removeNetwork(record: NetworkRecord): void {
  for (const pid of processesIn(record)) signalTo(pid, "SIGKILL");
  // A namespace lives as long as a process in it, and the kernel needs a moment to remove a dead one.
  const until = performance.now() + 5000;
  while (processesIn(record).some(isAlive) && performance.now() < until) sleepSync(20);
  const problems: string[] = [];
  const remove = (...args: string[]) => {
    const told = tryTool("ip", args);
    if (
      told.kind === "failed" &&
      !/No such (file|device)|Cannot find device|does not exist/.test(told.because)
    )
      problems.push(told.because);
  };
  remove("link", "del", record.link);
  // The hub last, because its name reserves the slot.
  for (const namespace of record.namespaces.toReversed()) remove("netns", "del", namespace);
  if (problems.length > 0) throw new Error(`not everything could be removed: ${problems.join("; ")}`);
}

/** The networks of all labs on this machine, including those without a state file. */
export function leftOverNetworks(): NetworkRecord[] {
  const told = tryTool("ip", ["netns", "list"]);
  if (told.kind === "failed") return [];
  const names = told.output.split("\n").flatMap((line) => /^(hf(\d+)-\S+)/.exec(line)?.slice(1, 3) ?? []);
  const bySlot = new Map<number, string[]>();
  for (let i = 0; i < names.length; i += 2) {
    const slot = Number(names[i + 1]);
    bySlot.set(slot, [...(bySlot.get(slot) ?? []), names[i] ?? ""]);
  }
  return [...bySlot].map(([slot, namespaces]) => ({
    slot,
    link: `hf${slot}`,
    namespaces: namespaces.toSorted((a, b) => Number(b === hubOf(slot)) - Number(a === hubOf(slot))),
  }));
}

function isAlive(pid: number): boolean {
  return /^State:\s+[^ZX\s]/m.test(textIn(`/proc/${pid}/status`));
}
