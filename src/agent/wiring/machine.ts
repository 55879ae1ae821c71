/** Connects the state machine to command execution, the control store and other agents. */

import type { AgentEventBody } from "../../core/machine/event.ts";
import {
  createDuplicateAgentWatch,
  type DuplicateAgent,
} from "../../core/machine/observers/duplicate-agent.ts";
import { initialState } from "../../core/machine/state.ts";
import { ownVersionInfo } from "../../core/model/formats.ts";
import type { HostName } from "../../core/model/id.ts";
import { sharedDestinationsOf } from "../../core/model/topology.ts";
import { startReadOnlyFallbacks } from "../../features/read-only/controller.ts";
import { startSingletons } from "../../features/singletons/singletons.ts";
import { startWarming } from "../../features/warming/controller.ts";
import type { PeerRequest, PeerResponse } from "../../ports/peers.ts";
import type { Loop } from "../../runtime/runtime.ts";
import { createChangeFilter } from "../checks/rounds.ts";
import { createController } from "../loop/controller.ts";
import { createPerformer } from "../loop/perform.ts";
import { createReaders } from "../readers.ts";
import { watchStore } from "../store/watching.ts";
import { logOfEpochs } from "../telemetry/epoch-log.ts";
import { createFailoverSpans } from "../telemetry/failover-spans.ts";
import type { Wiring } from "./options.ts";

export type Machine = ReturnType<typeof startMachine>;

/** Starts the event loop, and the components that perform its commands. */
export function startMachine(wiring: Wiring) {
  const { topology, region, parts, runtime } = wiring;
  /** Loops that a change in the store wakes, by member. */
  const loops = new Map<string, Loop>();
  const counters = { transitions: 0, commands: 0 };

  const start = {
    self: region,
    boot: wiring.boot,
    speaks: ownVersionInfo,
    topology,
    at: parts.clock.now(),
    alignsRenewals: true,
    stampsUptime: true,
    isCold: true,
    mustReadArchive: topology.mode === "auto" && topology.dataStores.flatMap(sharedDestinationsOf).length > 0,
    reportsClock: true,
    ...(wiring.delays && { delays: wiring.delays }),
  };
  wiring.onStart?.(start);
  const traceFailovers = createFailoverSpans(parts.clock, parts.spans ?? null, parts.log);
  const controller = createController({
    clock: parts.clock,
    hasher: { digest: parts.digest },
    initial: initialState(start),
    cpuDemand: parts.watchCpuDemand?.(),
    perform: (command) => performer.perform(command),
    record: (event, commands, state) => {
      counters.transitions++;
      counters.commands += commands.length;
      wiring.record?.(event, commands, state);
      traceFailovers(state);
    },
    onBug: (error, event) => {
      parts.log(
        "alarm",
        "internal error: the state machine reached an impossible state. This agent stops, and another takes over after its lease ends",
        {
          event: event.kind,
          error: String(error),
        },
      );
      wiring.onBug(error);
    },
  });
  const fallbacks = startReadOnlyFallbacks(runtime, controller, parts);
  const readers = createReaders(topology, parts, fallbacks);
  const singletons = startSingletons(runtime, {
    topology,
    region,
    parts,
    state: controller.state,
    dispatch: controller.dispatch,
    peers: parts.peers,
    edges: parts.outcomes?.sources,
  });
  const warming = startWarming(runtime, controller.state, parts);
  const performer = createPerformer({
    parts: { ...parts, log: logOfEpochs(parts.log, region, () => controller.state()) },
    topology,
    self: region,
    readers,
    singletons: singletons.supervisors,
    warmTarget: warming.prepareTarget,
    dispatch: controller.dispatch,
    inspectNow: (member) => loops.get(member)?.wake(),
    onReplaced() {
      parts.log(
        "alarm",
        "the control store was restored from a backup while this agent ran. The agent restarts, to read all records again",
      );
      wiring.onReplacedStore();
    },
  });
  parts.directHeartbeats?.onReceived((from, heartbeat) =>
    controller.dispatch({ kind: "heartbeat-received", from, heartbeat }),
  );

  return { controller, performer, fallbacks, readers, singletons, warming, loops, counters };
}

/** Passes the control store's records to the machine and the features, until the agent stops. */
export function watchRecords(wiring: Wiring, { controller, loops }: Machine): Promise<void> {
  const { region, parts, runtime } = wiring;
  const wakesLoops = createChangeFilter();
  const findRival = createDuplicateAgentWatch(region, wiring.boot);
  let reportedRival: DuplicateAgent = null;
  const onEvent = (event: AgentEventBody) => {
    const rival = findRival(event, controller.state().heartbeat.sequence);
    if (rival !== null && rival !== reportedRival) {
      reportedRival = rival;
      parts.log("alarm", describeRival(rival, region));
    }
    if (rival === "earlier" || rival === "resumed") return wiring.onDuplicateAgent();
    controller.dispatch(event);
    if (!wakesLoops(event)) return;
    for (const loop of loops.values()) loop.wake();
  };
  return watchStore(parts.store, onEvent, parts.log, runtime.signal, (record) => {
    for (const listener of runtime.listeners) listener(record);
    wiring.onOther?.(record);
  });
}

/** Returns a function that passes another agent's request to the machine, and waits for its response. */
export function createPeerResponder({ parts }: Wiring, { controller, performer }: Machine) {
  let lastPeerId = 0;
  return (request: PeerRequest, timeoutMs: number): Promise<PeerResponse> =>
    new Promise((resolve) => {
      lastPeerId++;
      const id = lastPeerId;
      const cancel = parts.clock.after(timeoutMs, () =>
        resolve({ kind: "refused", because: `no answer within ${timeoutMs} ms` }),
      );
      performer.onPeerAnswer(id, (response) => {
        cancel();
        resolve(response.promised ? { kind: "promised" } : { kind: "refused", because: response.because });
      });
      controller.dispatch({
        kind: "peer-asked",
        id,
        from: request.from,
        dataStore: request.dataStore,
        epoch: request.epoch,
        revision: request.revision,
      });
    });
}

function describeRival(rival: Exclude<DuplicateAgent, null>, host: HostName): string {
  switch (rival) {
    case "earlier":
      return `another agent of ${host} was running already, so this one stops: if this host is a copy, switch it off, or give it a region of its own`;
    case "later":
      return `another agent of ${host} has started, perhaps on a copy of this host: switch that host off, or give it a region of its own`;
    case "resumed":
      return "this host was resumed from a snapshot with its memory, or is a copy of one that runs: the agent starts again";
    default:
      return rival satisfies never;
  }
}
