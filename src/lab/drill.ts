/** The driver of the drills of demo and lab, and its steps: faults, planned changes of primary, and the wait for full redundancy. */
import { randomUUID } from "node:crypto";
import { hostOf } from "../core/model/hosts.ts";
import type { LeaseRecord } from "../core/model/record.ts";
import type { SpanMs } from "../core/model/time.ts";
import { regionOf, type Topology } from "../core/model/topology.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { dropAndRestore } from "./dropped-table.ts";
import { type FaultName, type Injection, inject, pause } from "./faults.ts";
import { isGrayFault, untilEvacuated } from "./gray-faults.ts";
import { dataStoreName } from "./layout.ts";
import type { ClientLocation } from "./load/client.ts";
import type { Load } from "./load/load.ts";
import type { LiveStats } from "./load/stats.ts";
import type { ObservedState, Observer } from "./observer.ts";
import { failedRecoveryCheck, failedRedundancyCheck } from "./recovery-checks.ts";
import type { World } from "./world.ts";

export interface DrillOptions {
  readonly world: World;
  readonly observer: Observer;
  readonly topology: Topology;
  readonly fault: FaultName;
  /** Region of the fault; null: that of the primary. */
  readonly region: string | null;
  readonly durationMs: SpanMs | null;
  readonly rates: { readonly orders: number; readonly reads: number };
  readonly version: string;
  readonly reportProgress: (text: string) => void;
  readonly onLive?: (stats: LiveStats) => void;
  readonly signal: AbortSignal;
}

export const recoveryWithinMs = 60_000;

export interface Drill<Injected, Finished>
  extends Pick<DrillOptions, "world" | "observer" | "topology" | "reportProgress" | "signal"> {
  /** Already started. The driver stops them, also when it fails. */
  readonly loads: readonly Load[];
  /** Time before the fault, in which the normal rate becomes visible. */
  readonly baselineMs: SpanMs;
  /** Resolves when the fault is over. */
  readonly inject: (before: LeaseRecord) => Promise<Injected>;
  readonly redundantWithinMs: SpanMs;
  /** Called if a standby does not stream by then. The drill goes on unless it throws. */
  readonly onNotRedundant: (error: Error) => void;
  /** Time after the recovery, which shows that the state lasts. */
  readonly afterMs: SpanMs;
  /** The last step under load. */
  readonly finish: (before: LeaseRecord) => Promise<Finished>;
}

/** Runs a fault under load and waits for the recovery. The caller judges the result. */
export async function runDrill<Injected, Finished>(drill: Drill<Injected, Finished>) {
  const { world, observer, topology, loads, reportProgress, signal } = drill;
  try {
    await untilAcknowledged(loads, signal);
    await pause(drill.baselineMs, signal);
    const before = leaseOf(observer);
    const injected = await drill.inject(before);
    const redundantAt = await untilRedundant(observer, topology, drill.redundantWithinMs, signal).then(
      monotonicNow,
      (error: Error) => {
        if (signal.aborted) throw error;
        drill.onNotRedundant(error);
        return null;
      },
    );
    await pause(drill.afterMs, signal);
    const finished = await drill.finish(before);
    reportProgress("stopping the load and checking the database");
    const histories = await Promise.all(loads.map((load) => load.stop()));
    const after = leaseOf(observer);
    const primary = world.layout.regions.find(({ member }) => member?.name === after.holder);
    if (!primary) throw new Error(`no region has ${after.holder}`);
    return {
      injected,
      redundantAt,
      finished,
      histories,
      primary,
      epoch: { before: before.epoch, after: after.epoch },
    };
  } finally {
    for (const load of loads) await load[Symbol.asyncDispose]();
  }
}

export function leaseOf(observer: Observer): LeaseRecord {
  const record = observer.seen.leases.get(dataStoreName);
  if (!record) throw new Error("there is no lease record");
  return record;
}

/** A second host of a region counts under its own name, as in the layout. */
export function regionsByMember({ dataStores }: Topology): Readonly<Record<string, string>> {
  return Object.fromEntries(
    dataStores.flatMap(({ members }) => members.map((member) => [member.name, hostOf(member)])),
  );
}

/** Waits for 20 acknowledged orders of each load. The limit is on the time without progress, because a busy machine starts slowly. */
export async function untilAcknowledged(
  loads: readonly Pick<Load, "latest">[],
  signal: AbortSignal,
  now: () => number = monotonicNow,
): Promise<void> {
  for (const load of loads) {
    let [acknowledged, progressAt] = [0, now()];
    for (;;) {
      const totals = load.latest()?.totals;
      if (totals && acknowledged < totals.acknowledged)
        [acknowledged, progressAt] = [totals.acknowledged, now()];
      if (20 <= acknowledged) break;
      if (progressAt + 30_000 < now())
        throw new Error(
          `clients got no order acknowledged for 30 s (${JSON.stringify(totals ?? "no report")}); see the logs of the services and edges`,
        );
      await pause(50, signal);
    }
  }
}

/** Each place knows all edges, its own first, as DNS would return several addresses; or it has a name and a resolver. */
export function clientLocationsOf(world: World): ClientLocation[] {
  const { names, regions } = world.layout;
  if (names !== undefined)
    return regions.map(({ name, ports }) => ({
      name,
      edges: [`http://${names.domain}:${ports.edge}`],
      resolver: `127.0.0.1:${names.resolverPort}`,
    }));
  const edges = world.layout.regions.map((region) => ({
    name: region.name,
    url: `http://${region.host}:${region.ports.edge}`,
  }));
  return edges.map((own) => ({
    name: own.name,
    edges: [own.url, ...edges.filter((edge) => edge !== own).map((edge) => edge.url)],
  }));
}

export type FaultRun = Pick<DrillOptions, "world" | "observer" | "topology" | "fault" | "signal"> &
  Partial<Pick<DrillOptions, "reportProgress">>;

/** Injects the fault and waits until it is over and, if it hits the primary, another member leads. */
export async function runFault(
  options: FaultRun,
  region: string,
  durationMs: SpanMs,
  epoch: number,
): Promise<{ injection: Injection; endedAt: number; evacuatedAt?: number | null }> {
  const { world, observer, topology, fault, signal } = options;
  const dataStoreName = topology.dataStores[0]?.name ?? "";
  const declared = (above: number) =>
    observer.untilPassing(
      "recovery",
      Math.max(recoveryWithinMs, durationMs),
      (seen) => failedRecoveryCheck(seen, dataStoreName, above),
      signal,
    );
  if (fault === "flap") {
    let first: Injection | null = null;
    for (let round = 0; round < 3; round++) {
      const record = observer.seen.leases.get(dataStoreName);
      const [dataStore] = topology.dataStores;
      const at = (dataStore && record && regionOf(dataStore, record.holder)) ?? region;
      const injection = await inject(world, "primary-crash", at, 0);
      first ??= injection;
      await declared(record?.epoch ?? epoch);
      await untilRedundant(observer, topology, recoveryWithinMs, signal);
    }
    if (!first) throw new Error("flap had no effect");
    return { injection: first, endedAt: monotonicNow() };
  }
  if (fault === "drop-table") {
    const { at, until } = await dropAndRestore({ reportProgress: () => undefined, ...options });
    return { injection: { at, end: async () => undefined }, endedAt: until };
  }
  if (fault === "switchover") {
    const members = topology.dataStores[0]?.members ?? [];
    const to = members.find((member) => member.promotable && member.region !== region);
    if (!to) throw new Error("there is no other region to move the primary to");
    const { at, until } = await requestChange(options, "switchover", to.region, "a drill");
    return { injection: { at, end: async () => undefined }, endedAt: until };
  }
  const injection = await inject(world, fault, region, durationMs);
  let evacuation = {};
  try {
    if (isGrayFault(fault))
      evacuation = { evacuatedAt: await untilEvacuated(observer, region, durationMs, signal) };
    const primary = topology.dataStores[0]?.members.find(
      (member) => member.name === observer.seen.leases.get(dataStoreName)?.holder,
    );
    const takesPrimary =
      fault !== "store-loss" && fault !== "agent-kill" && !isGrayFault(fault) && primary?.region === region;
    // A short hang is ridden out on purpose, without a failover.
    if (takesPrimary && fault !== "disk-hang") await declared(epoch);
    await pause(Math.max(0, durationMs - (monotonicNow() - injection.at)), signal);
  } finally {
    await injection.end(signal.aborted ? AbortSignal.timeout(10_000) : signal);
  }
  return { injection, endedAt: monotonicNow(), ...evacuation };
}

/** Requests a planned change of primary, and waits until all standbys stream from the new one. */
export async function requestChange(
  options: Pick<DrillOptions, "observer" | "topology" | "signal">,
  kind: "switchover" | "failback",
  toRegion: string,
  why: string,
): Promise<{ at: number; until: number }> {
  const { observer, signal } = options;
  const dataStore = options.topology.dataStores[0]?.name ?? "";
  const record = observer.seen.leases.get(dataStore);
  const id = `${kind}-${randomUUID().slice(0, 8)}`;
  const at = monotonicNow();
  await observer.submit({
    id,
    kind,
    dataStore,
    toRegion,
    ifEpoch: record?.epoch ?? 0,
    by: "drill",
    why,
    at: Date.now(),
  });
  await observer.until(
    kind,
    recoveryWithinMs,
    ({ requests }) => !["pending", "running"].includes(requests.get(id)?.status ?? "pending"),
    signal,
  );
  const answer = observer.seen.requests.get(id);
  if (answer?.status !== "succeeded")
    throw new Error(`the ${kind} failed: ${answer?.status}: ${answer?.detail}`);
  await untilRedundant(observer, options.topology, recoveryWithinMs, signal);
  return { at, until: monotonicNow() };
}

/** Waits until there is one primary with all its standbys, and every agent has confirmed this since the call. */
export function untilRedundant(
  observer: Observer,
  topology: Topology,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<void> {
  const since = monotonicNow();
  const failedCheck = (seen: ObservedState) => failedRedundancyCheck(seen, topology, since);
  return observer.untilPassing("a primary with all its standbys", timeoutMs, failedCheck, signal);
}
