/** What a change of the topology means for a system that runs: what it costs, what `holdfast apply` refuses, what it cannot undo, and what needs a restart. */

import { hostNamed, hostOf } from "../model/hosts.ts";
import { type HostName, type MemberName, soleHostOf } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { type Edge, managesZone, type Topology, tcpRoutesAt } from "../model/topology.ts";
import { votersOf } from "../model/voters.ts";
import { lint } from "./analysis/lint.ts";
import { assumptionsFor, recoveryFrom } from "./analysis/recovery.ts";
import { type Change, isSameStore } from "./diff.ts";

/** What runs now. */
export interface RunningFacts {
  /** Members that hold a lease. */
  readonly leading: ReadonlySet<MemberName>;
  /** Hosts whose agents are reporting. */
  readonly alive: ReadonlySet<HostName>;
}

/**
 * Returns the reasons why `after` cannot replace `before` at runtime, each with a remedy. The list is empty
 * if it can.
 */
export function whyNotApplicable(before: Topology, after: Topology, facts: RunningFacts): readonly string[] {
  const found: string[] = [];
  if (before.name !== after.name)
    found.push(
      `the topology ${before.name} would be named ${after.name}: agents and stored records depend on the name, so keep the old one`,
    );
  if (!isSameStore(before.store, after.store))
    found.push('the control store changes: move its records with "holdfast server store migrate"');
  for (const region of votersOf(before))
    if (!votersOf(after).includes(region) && facts.alive.has(region))
      found.push(
        after.regions.some(({ name, hosts }) => soleHostOf(name) === region && hosts)
          ? `the host ${region} is running, but is not among the hosts of its region: list it under the name ${region}, or stop its agent first`
          : `${region} would lose its running agent: stop it first on that host: systemctl disable --now holdfast-agent`,
      );
  for (const store of before.dataStores) {
    const { members = [], walCopy } = after.dataStores.find(({ name }) => name === store.name) ?? {};
    const kept = store.walCopy;
    if (kept && walCopy && (hostOf(kept) !== hostOf(walCopy) || kept.folder !== walCopy.folder))
      found.push(
        `${kept.name} would start empty in another location: while all members stream, apply a file without walCopy, then one with its new location`,
      );
    for (const member of store.members) {
      const next = members.find(({ name }) => name === member.name);
      if (next === undefined && facts.leading.has(member.name))
        found.push(
          `${member.name} is the primary of ${store.name}, and would be removed: run "holdfast switchover ${store.name}" first`,
        );
      const moved =
        next && (["region", "hostName", "address", "gate", "dataDir"] as const).filter(differs(member, next));
      if (moved && moved.length > 0)
        found.push(
          `${moved.join(" and ").replace("hostName", "host")} of ${member.name} would change while it runs: apply a file without this member, then one with its new location. To replace its host in one step, give the host and the member new names`,
        );
    }
  }
  for (const { name, members } of before.dataStores) {
    const primary = members.find((member) => facts.leading.has(member.name));
    if (primary === undefined) continue;
    const [old, next] = [gateEdgeOf(before, hostOf(primary)), gateEdgeOf(after, hostOf(primary))];
    if (old && !isSame(old.admin, next?.admin))
      found.push(
        `${old.name} runs the gate of the primary of ${name}, and its agent could not reach this edge until you restart the edge: run "holdfast switchover ${name}" first, or keep its admin address`,
      );
  }
  return found;
}

/**
 * What gets worse: how long writes stop when a region falls silent, and objectives and replicas as `holdfast
 * check` finds them.
 */
export function regressionsOf(before: Topology, after: Topology): readonly string[] {
  const [old, next] = [outlookOf(before), outlookOf(after)];
  const slower = `when a region stops responding, writes stop for ${describeSpan(next.recoverMs)} at worst, instead of ${describeSpan(old.recoverMs)}`;
  const worse = [...next.findings].flatMap(([key, text]) => (old.findings.has(key) ? [] : [text]));
  return old.recoverMs < next.recoverMs ? [slower, ...worse] : worse;
}

function outlookOf(topology: Topology) {
  const assumptions = assumptionsFor(topology.store);
  const hasData = topology.dataStores.length > 0;
  const findings = lint(topology, assumptions).filter(({ severity }) => severity !== "info");
  return {
    recoverMs: hasData ? recoveryFrom("silence", topology, assumptions).recoverMs : 0,
    findings: new Map(findings.map(({ key, subject, text }) => [key, `${subject}: ${text}`])),
  };
}

/** Returns the changes that remain after the topology is rolled back. */
export function irreversibleChanges(changes: readonly Change[]): readonly string[] {
  const rules: readonly (readonly [RegExp, (change: Change) => boolean, string])[] = [
    [
      /^DataStore\/\S+ acknowledgements$/,
      ({ before, after }) => Number(after) < Number(before),
      "writes that are acknowledged before a rollback are on fewer members",
    ],
    [
      /^DataStore\/\S+ survive$/,
      ({ kind }) => kind === "added",
      "writes that are lost with a region before a rollback are not recovered",
    ],
    [
      /^DataStore\/\S+ replication$/,
      ({ after }) => after === '"asynchronous"',
      "writes that a failover loses before a rollback stay lost",
    ],
    [
      /^DataStore\/\S+ members\.[^.]+$/,
      ({ kind }) => kind === "removed",
      "the removed member falls behind, and catches up or is cloned again when it returns",
    ],
    [
      /^DataStore\/\S+ members\.[^.]+$/,
      ({ kind }) => kind === "added",
      "rows are copied to the new member, and stay in its directory",
    ],
    [
      /^DataStore\/\S+ walCopy$/,
      ({ kind }) => kind === "added",
      "the WAL contains row data, and stays in that directory",
    ],
    [/^DataStore\/[^ ]+$/, ({ kind }) => kind === "added", "new databases stay in their directories"],
    [
      /^DataStore\/\S+ (databases|roles|extensions)/,
      ({ kind }) => kind !== "removed",
      "databases, roles and extensions that were created are not dropped",
    ],
  ];
  return changes.flatMap((change) =>
    rules
      .filter(([path, fits]) => path.test(change.path) && fits(change))
      .map(([, , sentence]) => `${change.path}: ${sentence}`),
  );
}

/** Hosts that only one of the two has: they join, or are given up, as a whole. */
export function hostChanges(before: Topology, after: Topology) {
  const only = (one: Topology, other: Topology) =>
    votersOf(one).filter(
      (name) =>
        !hostNamed(other, name) &&
        !other.regions.some((region) => soleHostOf(region.name) === name && !region.hosts),
    );
  return { joining: only(after, before), leaving: only(before, after) };
}

export interface ProcessChange {
  /** The host; the field keeps its released name. */
  readonly region: HostName;
  readonly act: "restart" | "start" | "stop";
  readonly process: "agent" | "edge" | "fencer";
  /** The edge's name, if the process is an edge. */
  readonly name?: string;
}

/**
 * Processes that an operator must start, restart or stop after the change. All others apply it while they
 * run.
 */
export function processChanges(before: Topology, after: Topology): readonly ProcessChange[] {
  const found: ProcessChange[] = [];
  const addressOf = (topology: Topology, name: HostName) => hostNamed(topology, name)?.agent;
  for (const region of new Set([...votersOf(before), ...votersOf(after)])) {
    const act = actOf(addressOf(before, region), addressOf(after, region));
    if (act) found.push({ region, act, process: "agent" });
  }
  const names = new Set([...before.edges, ...after.edges].map(({ name }) => name));
  for (const name of names) {
    const [old, next] = [before, after].map((topology) => {
      const edge = topology.edges.find((one) => one.name === name);
      return edge && { region: hostOf(edge), has: edgePart(topology, edge) };
    });
    const act = actOf(old, next);
    if (act) found.push({ region: (next ?? old)?.region ?? "", act, process: "edge", name });
  }
  for (const region of new Set([...hostsWithMembers(before), ...hostsWithMembers(after)])) {
    const [old, next] = [before, after].map((topology) => {
      const members = membersOf(topology, region).map(({ name, dataDir }) => [name, dataDir]);
      return members.length === 0 ? undefined : members;
    });
    const act = actOf(old, next);
    if (act) found.push({ region, act, process: "fencer" });
  }
  return found;
}

function actOf(before: unknown, after: unknown): ProcessChange["act"] | null {
  if (isSame(before, after)) return null;
  return before === undefined ? "start" : after === undefined ? "stop" : "restart";
}

/**
 * What an edge reads of the topology only when it starts. Services and writers come with routing tables. Addresses for SQL clients come from the
 * agent of its host: there is one beside the edge that runs a region's gates.
 */
function edgePart(topology: Topology, { tcp, tcpReads = {}, ...edge }: Edge): unknown {
  const hasGates = gateEdgeOf(topology, hostOf(edge))?.name === edge.name;
  const zones = (topology.dnsZones ?? []).filter((zone) => managesZone(zone, edge.name));
  const gates = hasGates
    ? membersOf(topology, hostOf(edge)).map(({ name, gate, address }) => ({ name, gate, address }))
    : [];
  const copies = topology.dataStores
    .filter(({ name }) => tcpReads[name] !== undefined)
    .flatMap(({ members }) => members.map(({ name, region, gate }) => ({ name, region, gate })));
  const hasAgent = hasGates && votersOf(topology).includes(hostOf(edge));
  return {
    edge,
    ...(!hasAgent && { tcp, tcpReads, gates, copies, routes: tcpRoutesAt(topology, edge.name) }),
    zones,
    ...(zones.length > 0 && { others: topology.edges.map(({ name, http, tls }) => ({ name, http, tls })) }),
  };
}

/** The first edge of a host runs its gates. */
function gateEdgeOf({ edges }: Topology, host: HostName): Edge | undefined {
  return edges.find((edge) => hostOf(edge) === host);
}

function membersOf({ dataStores }: Topology, host: HostName) {
  return dataStores.flatMap(({ members }) => members.filter((member) => hostOf(member) === host));
}

function hostsWithMembers({ dataStores }: Topology): ReadonlySet<HostName> {
  return new Set(dataStores.flatMap(({ members }) => members.map(hostOf)));
}

function differs<T>(before: T, after: T): (field: keyof T) => boolean {
  return (field) => !isSame(before[field], after[field]);
}

function isSame(before: unknown, after: unknown): boolean {
  return JSON.stringify(before) === JSON.stringify(after);
}
