/** Measures whether this host reaches the members and the other regions. The machine gets the changes (USABLE-1). */

import type { AgentEventBody } from "../../core/machine/event.ts";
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
import { leaderResignation, watchStoreLeader } from "./store-leader.ts";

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
  if (topology.store.kind === "etcd")
    watchStoreLeader(
      runtime,
      () => machine.state(),
      () => hasScatteredLoss?.() ?? false,
    );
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
