/** The agent of one host: starts its subsystems, and stops them gracefully. */

import type { AgentState } from "../core/machine/state.ts";
import type { MemberName } from "../core/model/id.ts";
import type { CheckView } from "../core/model/review/checks.ts";
import type { StatusView } from "../core/model/status.ts";
import type { Alerting } from "../features/alerts/controller.ts";
import type { Archiving } from "../features/archive/controller.ts";
import { startClocks } from "../features/clocks/controller.ts";
import type { LiveDrills } from "../features/drills/live-drills.ts";
import { createDrillRecords, type DrillRecords } from "../features/drills/record.ts";
import type { MajorUpgrades } from "../features/major-upgrade/controller.ts";
import type { Outcomes } from "../features/outcomes/controller.ts";
import type { SecretsController } from "../features/secrets/controller.ts";
import type { HostSingletons } from "../features/singletons/singletons.ts";
import type { Warming } from "../features/warming/controller.ts";
import type { PeerRequest, PeerResponse, SealNotice } from "../ports/peers.ts";
import { createRuntime } from "../runtime/runtime.ts";
import { sleep } from "../runtime/waiting.ts";
import type { Demand } from "./history/demand.ts";
import type { Losses } from "./history/losses.ts";
import type { RunningHistory } from "./history/recent-history.ts";
import type { Reviews } from "./history/reviews.ts";
import { announceStop } from "./loop/announce-stop.ts";
import type { MemberParts } from "./parts.ts";
import type { Planning } from "./planning.ts";
import type { AgentCounters } from "./telemetry/metrics.ts";
import { startFeatures, startOperations } from "./wiring/features.ts";
import { startHealthChecks, startInspections, startNetworkLoops } from "./wiring/loops.ts";
import { createPeerResponder, startMachine, watchRecords } from "./wiring/machine.ts";
import type { AgentOptions, Wiring } from "./wiring/options.ts";
import { assembleStatus } from "./wiring/status.ts";

export interface Agent {
  state(): AgentState;
  view(): StatusView;
  /** Maps each target (`service/region`) whose last health check failed to the error. */
  readonly healthProblems: ReadonlyMap<string, string>;
  readonly secrets: SecretsController;
  readonly recentHistory: RunningHistory;
  readonly outcomes: Outcomes;
  readonly notifying: Alerting;
  readonly losses: Losses;
  readonly reviews: Reviews;
  readonly drillRecords: DrillRecords;
  readonly archiving: Archiving;
  readonly liveDrills: LiveDrills;
  readonly majorUpgrades: MajorUpgrades;
  readonly warming: Warming;
  readonly singletons: HostSingletons;
  readonly demand: Demand;
  readonly planning: Planning;
  /** Returns the last day's results of all periodic checks. */
  checks(): readonly CheckView[];
  /** Returns the counters since startup. */
  counters(): AgentCounters;
  /** Responds to a request from another region's agent (LEASE-6). */
  respondToPeer(question: PeerRequest, timeoutMs: number): Promise<PeerResponse>;
  receiveSeal(notice: SealNotice): void;
  /** Adds a member that was not in `parts.members` at the start. */
  addMember(name: MemberName, unit: MemberParts): void;
  /** Lets the gates outlast a restart of this agent (DIRECT-3). Call it before `rest`. */
  announceStop(): Promise<void>;
  /**
   * Stops making decisions, so that another agent in this process can take over the lease. `close` waits for
   * the tasks that only observe.
   */
  rest(): Promise<void>;
  close(): Promise<void>;
}

/**
 * Aborted commands finish within milliseconds. One that hangs longer must not cost the lease: it is either a
 * health check, or an order to a guard, which rejects it once a later order has arrived.
 */
const restMs = 250;

export function startAgent(options: AgentOptions): Agent {
  const { parts } = options;
  const stopping = new AbortController();
  const runtime = createRuntime(parts, stopping.signal);
  const healthProblems = new Map<string, string>();
  const view = (): StatusView => assembleStatus(wiring, machine, features, planning, healthProblems);

  // The machine reports the host's own clock, and everything else uses the agreed time (WALL-1).
  const machine = startMachine({ ...options, runtime, view });
  const clocks = startClocks(runtime, machine.controller.state, parts);
  const clock = clocks.agreed;
  const wiring: Wiring = { ...options, parts: { ...parts, clock }, runtime: { ...runtime, clock }, view };
  const features = startFeatures(wiring, machine, clocks);
  const watching = watchRecords(wiring, machine);
  const addMember = startInspections(wiring, machine, (member) => [
    ...updateRemarksOn(member),
    ...machine.warming.remarksOn(member),
  ]);
  const probing = startHealthChecks(wiring, machine, features, healthProblems);
  startNetworkLoops(wiring, machine);
  const { reviews, demand, planning, updateRemarksOn } = startOperations(wiring, machine, features);

  const { controller, performer } = machine;
  const { syntheticChecks, dependencies, notifying, outcomes } = features;
  return {
    state: controller.state,
    view,
    secrets: features.secrets,
    outcomes,
    recentHistory: features.recentHistory,
    notifying,
    losses: features.losses,
    reviews,
    drillRecords: createDrillRecords(parts),
    archiving: features.archiving,
    liveDrills: features.liveDrills,
    majorUpgrades: features.majorUpgrades,
    warming: machine.warming,
    singletons: machine.singletons,
    demand,
    planning,
    checks: () => [...syntheticChecks.history(), ...dependencies.history()],
    counters: () => ({
      ...machine.counters,
      unsent: notifying.unsent().size,
      journeys: syntheticChecks.view(),
      firing: notifying.firing(),
      ...outcomes.status(),
    }),
    respondToPeer: createPeerResponder(wiring, machine),
    addMember,
    healthProblems,
    receiveSeal: ({ member, ...told }) => controller.dispatch({ kind: "seal-told", member, told }),
    announceStop: () => announceStop(controller, parts.clock),
    async rest() {
      stopping.abort(new Error("the agent is being stopped"));
      controller.close();
      await Promise.race([performer.close(), sleep(parts.clock, restMs)]);
    },
    async close() {
      stopping.abort(new Error("the agent is being stopped"));
      controller.close();
      await performer.close();
      await Promise.allSettled([watching, probing, runtime.idle()]);
    },
  };
}
