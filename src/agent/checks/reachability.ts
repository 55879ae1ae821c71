/** Measures whether this host reaches the members, the other regions and etcd's leader. The machine gets the changes (USABLE-1). */

import type { AgentEventBody } from "../../core/machine/event.ts";
import { hasSlowWrites } from "../../core/machine/heartbeat.ts";
import { probeFacts } from "../../core/machine/reachability.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { DataStore } from "../../core/model/topology.ts";
import { noLoss, observeLoss } from "../../core/observe/lossy-links.ts";
import {
  observeReachability,
  probeRoundMs,
  type ReachabilityWatch,
  type WatchedPort,
} from "../../core/observe/reachability.ts";
import { watchCpuOverload } from "../../host/cpu-overload.ts";
import type { OpenPortProbe } from "../../ports/port-probe.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import type { AgentParts } from "../parts.ts";

interface Machine {
  state(): AgentState;
  dispatch(event: AgentEventBody): void;
}

export function startReachability(
  runtime: Runtime,
  machine: Machine,
  {
    links,
    hasScatteredLoss,
    recentDropsFrom = () => [],
    openPortProbe,
  }: Pick<AgentParts, "links" | "hasScatteredLoss" | "recentDropsFrom" | "openPortProbe">,
): void {
  const { topology, self } = machine.state();
  if (openPortProbe)
    for (const dataStore of topology.dataStores) probeMembers(runtime, machine, dataStore, openPortProbe);
  if (topology.store.kind === "etcd") watchStoreLeader(runtime, machine);
  if (!links) return;
  const resignLeader = leaderResignation(runtime);
  let loss = noLoss;
  runtime.every("evaluating the links between regions", 1000, () => {
    const before = loss.verdict;
    const isScattered = hasScatteredLoss?.() ?? false;
    const commitWaitMs = longestWaitForStandbys(machine.state());
    loss = observeLoss(loss, topology, self, links(), { isScattered, recentDropsFrom, commitWaitMs });
    if ((isScattered && 0 < loss.excess) || loss.verdict?.isHeavy) void resignLeader();
    if (loss.verdict !== before) machine.dispatch({ kind: "links-judged", lossy: loss.verdict });
  });
}

function longestWaitForStandbys({ dataStores }: AgentState): SpanMs {
  const waits = Object.values(dataStores)
    .filter(({ dataStore }) => dataStore.replication === "synchronous" && !dataStore.survive)
    .map(({ local }) => local.storage?.report.commitWait);
  return Math.max(0, ...waits.map((wait) => (wait?.on === "standbys" ? wait.ms : 0)));
}

/** One slow write is usually an election, in which the agent has more urgent work. */
const slowSecondsMin = 3;
const replaceWithinMs = 20_000;

function watchStoreLeader(runtime: Runtime, machine: Machine): void {
  const { clock, signal, log } = runtime;
  let slowSeconds = 0;
  runtime.every("replacing a slow leader of etcd", 1000, async () => {
    slowSeconds = hasSlowWrites(machine.state(), clock.now()) ? slowSeconds + 1 : 0;
    if (slowSeconds < slowSecondsMin) return;
    slowSeconds = 0;
    const successor = await runtime.store.replaceSlowLeader?.(clock.timeout(replaceWithinMs, signal));
    if (successor) log("warning", `the leader of etcd had slow links, and has handed over to ${successor}`);
  });
}

/** The pause also limits the transfers if all members of etcd are equally near. */
const resignEveryMs = 10_000;

/**
 * A leader of etcd that loses packets stalls the writes of all regions, which cannot reach it to replace it. A transfer is cheap,
 * and gets harder as the followers fall behind, so the leader's own region starts it at the first sign of loss.
 */
function leaderResignation(runtime: Runtime): () => Promise<void> {
  const { clock, signal, log } = runtime;
  let dueAt = clock.now();
  return async () => {
    if (clock.now() < dueAt) return;
    dueAt = clock.now() + resignEveryMs;
    try {
      if (await runtime.store.resignNearestLeader?.(clock.timeout(resignEveryMs, signal)))
        log("warning", "the leader of etcd has handed over, because this region loses packets");
    } catch (error) {
      log(
        "warning",
        `this region loses packets, and etcd's leader could not be moved: ${(error as Error).message}`,
      );
    }
  };
}

function probeMembers(
  runtime: Runtime,
  machine: Machine,
  { name, members }: DataStore,
  open: OpenPortProbe,
): void {
  const probes = new Map(
    members.map((member) => [
      member.name,
      { gate: open("gate", member.gate), replication: open("replication", member.address) },
    ]),
  );
  const probeOf = ({ member, port }: WatchedPort) => probes.get(member)?.[port];
  const isHostOverloaded = watchCpuOverload();
  let watch: ReachabilityWatch | undefined;
  let lastRoundAt = runtime.clock.now();
  runtime.signal.addEventListener("abort", () => {
    for (const port of watch?.ports ?? []) probeOf(port)?.disconnect();
  });
  runtime.every(`probing the members of ${name}`, probeRoundMs, () => {
    const now = runtime.clock.now();
    const facts = probeFacts(machine.state(), now, name);
    if (!facts) return;
    const before = watch;
    watch = observeReachability(before, facts, {
      elapsedMs: now - lastRoundAt,
      resultOf: (port) => probeOf(port)?.result ?? "silent",
      isHostOverloaded,
    });
    lastRoundAt = now;
    for (const port of watch.ports) {
      if (port.action === "reconnect") probeOf(port)?.disconnect();
      if (port.action !== "none") probeOf(port)?.send();
    }
    if (watch.report !== before?.report)
      machine.dispatch({ kind: "ports-probed", dataStore: name, report: watch.report });
  });
}
