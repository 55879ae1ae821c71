/**
 * The agent of one host: connects the machine to its events and commands, from startup to graceful shutdown.
 */

import type { Command } from "../core/machine/command.ts";
import type { AgentEvent, AgentEventBody } from "../core/machine/event.ts";
import { createDuplicateAgentWatch, type DuplicateAgent } from "../core/machine/observers/duplicate-agent.ts";
import type { StartOptions } from "../core/machine/observers/recording.ts";
import { type AgentState, initialState } from "../core/machine/state.ts";
import { ownVersionInfo } from "../core/model/formats.ts";
import type { HostName, MemberName, RegionName } from "../core/model/id.ts";
import { liveRegions } from "../core/model/liveness.ts";
import type { MemberDiagnostic } from "../core/model/member-diagnostic.ts";
import { inspectEveryMs } from "../core/model/profile.ts";
import type { CheckView } from "../core/model/review/checks.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import type { StatusView } from "../core/model/status.ts";
import { hostViews } from "../core/model/status.ts";
import type { Topology } from "../core/model/topology.ts";
import { publishedRoundTrips } from "../core/traffic/distance/round-trips.ts";
import { type Alerting, startAlerts } from "../features/alerts/controller.ts";
import { alertStatus } from "../features/alerts/diagnostics.ts";
import { type Archiving, startArchiving } from "../features/archive/controller.ts";
import { createLiveDrills, type LiveDrills } from "../features/drills/live-drills.ts";
import { createDrillRecords, type DrillRecords } from "../features/drills/record.ts";
import { startFeatureLevel } from "../features/feature-level/controller.ts";
import { startHostChecks } from "../features/host-checks/controller.ts";
import { type MajorUpgrades, startMajorUpgrades } from "../features/major-upgrade/controller.ts";
import { type Outcomes, startOutcomes } from "../features/outcomes/controller.ts";
import { startPackageUpdates } from "../features/package-updates/controller.ts";
import { startReadOnlyFallbacks } from "../features/read-only/controller.ts";
import { startRestoring } from "../features/restore/controller.ts";
import { type SecretsController, startSecrets } from "../features/secrets/controller.ts";
import { startSingletons } from "../features/singletons/singletons.ts";
import { whyNoEvacuation } from "../features/traffic-failover/automatic-drains.ts";
import { createTrafficFailover, trafficEveryMs } from "../features/traffic-failover/traffic-failover.ts";
import { expireOrders, type OrderTimes, ordersOf } from "../features/traffic-orders/orders.ts";
import type { PeerRequest, PeerResponse, SealNotice } from "../ports/peers.ts";
import type { StoredRecord } from "../ports/store.ts";
import { createRuntime, type Loop } from "../runtime/runtime.ts";
import { sleep } from "../runtime/waiting.ts";
import { startDependencies } from "./checks/dependencies.ts";
import { startProbing } from "./checks/probing.ts";
import { startReachability } from "./checks/reachability.ts";
import { createChangeFilter, inspectRound, neighboursRound, rolesRound } from "./checks/rounds.ts";
import { startSyntheticChecks } from "./checks/synthetic-checks.ts";
import { countEveryMs, createDemand, type Demand } from "./history/demand.ts";
import { createLosses, type Losses } from "./history/losses.ts";
import { type HistoryState, type RunningHistory, startRecentHistory } from "./history/recent-history.ts";
import { createReviews, type Reviews } from "./history/reviews.ts";
import { createController } from "./loop/controller.ts";
import { createPerformer } from "./loop/perform.ts";
import type { AgentParts, MemberParts } from "./parts.ts";
import { type Planning, startPlanning } from "./planning.ts";
import { createReaders } from "./readers.ts";
import { withLocalRegions } from "./status/placement-view.ts";
import { wasSeenAlive } from "./status/served-by.ts";
import { withProblems } from "./status/service-view.ts";
import { shownStatus } from "./status/view.ts";
import { readIncidents } from "./store/incidents.ts";
import { signTableAgain } from "./store/sign-table.ts";
import { watchStore } from "./store/watching.ts";
import { logOfEpochs } from "./telemetry/epoch-log.ts";
import { createFailoverSpans } from "./telemetry/failover-spans.ts";
import type { AgentCounters } from "./telemetry/metrics.ts";

export interface AgentOptions {
  readonly topology: Topology;
  /** The agent's host. It has the region's name unless the region lists hosts. */
  readonly region: HostName;
  readonly boot: string;
  readonly parts: AgentParts;
  /** Expiring orders that this process saw under the previous topology. */
  readonly seenOrders?: OrderTimes;
  /** The agent's delays measured before this start, used to fit the lease to its host. */
  readonly delays?: StartOptions["delays"];
  /** The last hour of history that this process recorded under the previous topology. */
  readonly seenBefore?: HistoryState | null;
  readonly savedHistory?: RecentView | null;
  /** Called with the options that the machine starts with. */
  readonly onStart?: (start: StartOptions) => void;
  /** Called after every event, with the resulting commands and state. */
  readonly record?: (event: AgentEvent, commands: readonly Command[], state: AgentState) => void;
  /** Called for records of the control store that affect no decision. */
  readonly onOther?: (record: StoredRecord) => void;
  /** The machine found an impossible state: the process must exit. */
  readonly onBug: (error: unknown) => void;
  /**
   * Called when the control store's history differs from what this process has cached. The process must exit
   * and reload everything.
   */
  readonly onReplacedStore: () => void;
  /** RIVAL-2, RIVAL-3: this agent must exit. */
  readonly onRival: () => void;
}

export interface Agent {
  state(): AgentState;
  view(): StatusView;
  /** Maps each target (`service/region`) whose last health check failed to the error. */
  readonly healthProblems: ReadonlyMap<string, string>;
  readonly secrets: SecretsController;
  readonly trail: RunningHistory;
  readonly outcomes: Outcomes;
  readonly notifying: Alerting;
  readonly losses: Losses;
  readonly reviews: Reviews;
  readonly rehearsals: DrillRecords;
  readonly archiving: Archiving;
  readonly liveDrills: LiveDrills;
  readonly majorUpgrades: MajorUpgrades;
  readonly demand: Demand;
  readonly planning: Planning;
  /** Returns the last day's results of all periodic checks. */
  checks(): readonly CheckView[];
  /** Returns the counters since startup. */
  counted(): AgentCounters;
  /** Responds to a request from another region's agent (LEASE-6). */
  answerPeer(question: PeerRequest, timeoutMs: number): Promise<PeerResponse>;
  takeSeal(notice: SealNotice): void;
  /** Adds a member that was not in `parts.members` at the start. */
  addMember(name: MemberName, unit: MemberParts): void;
  /**
   * Stops making decisions, so that another agent in this process can take over the lease. `close` waits for
   * the tasks that only observe.
   */
  rest(): Promise<void>;
  close(): Promise<void>;
}

/** Keeps connections to other agents alive. Routers and firewalls drop silent ones after minutes, the other agent after `keptMs`. */
const peersEveryMs = 20_000;

/** The agent corrects manual changes of a data plane, or the loss of its disk, within this time. */
const planesEveryMs = 5000;

/** A new password, or a new edge, is known within this time. Until then the edge cannot restore its sessions after a change of primary. */
const rolesEveryMs = 5000;

/** Readers leave a lagging standby within this time. */
const readersEveryMs = 500;

const evidenceEveryMs = 5000;

/** Covers one wake-up of the loops. */
const sharedViewMs = 20;

/**
 * Aborted commands finish within milliseconds. One that hangs longer must not cost the lease: it is either a
 * health check, or an order to a guard, which rejects it once a later order has arrived.
 */
const restMs = 250;

/** An operator's order is lifted at most this long after it expires. */
const ordersEveryMs = 500;

export function startAgent(options: AgentOptions): Agent {
  const { topology, region, parts } = options;
  const stopping = new AbortController();
  const runtime = createRuntime(parts, stopping.signal);
  /** Loops that a change in the store wakes, by member. */
  const loops = new Map<string, Loop>();
  let lastPeerId = 0;
  const counted = { transitions: 0, commands: 0 };

  const start = {
    self: region,
    boot: options.boot,
    speaks: ownVersionInfo,
    topology,
    at: parts.clock.now(),
    alignsRenewals: true,
    stampsUptime: true,
    ...(options.delays && { delays: options.delays }),
  };
  options.onStart?.(start);
  const traceFailovers = createFailoverSpans(parts.clock, parts.spans ?? null, parts.log);
  const controller = createController({
    clock: parts.clock,
    hasher: { digest: parts.digest },
    initial: initialState(start),
    perform: (command) => performer.perform(command),
    record: (event, commands, state) => {
      counted.transitions++;
      counted.commands += commands.length;
      options.record?.(event, commands, state);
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
      options.onBug(error);
    },
  });
  const fallbacks = startReadOnlyFallbacks(runtime, controller, parts);
  const readers = createReaders(topology, parts, fallbacks);
  const singletons = startSingletons(runtime, { topology, region, parts, state: controller.state });
  const performer = createPerformer({
    parts: { ...parts, log: logOfEpochs(parts.log, region, () => controller.state()) },
    topology,
    self: region,
    readers,
    singletons: singletons.supervisors,
    tell: controller.tell,
    lookAt: (member) => loops.get(member)?.wake(),
    onReplaced() {
      parts.log(
        "alarm",
        "the control store was restored from a backup while this agent ran. The agent restarts, to read all records again",
      );
      options.onReplacedStore();
    },
  });

  const stirs = createChangeFilter();
  const findRival = createDuplicateAgentWatch(region, options.boot);
  let toldRival: DuplicateAgent = null;
  const heard = (event: AgentEventBody) => {
    const rival = findRival(event, controller.state().heartbeat.sequence);
    if (rival !== null && rival !== toldRival) {
      toldRival = rival;
      parts.log("alarm", sayRival(rival, region));
    }
    if (rival === "earlier" || rival === "resumed") return options.onRival();
    controller.tell(event);
    if (!stirs(event)) return;
    for (const loop of loops.values()) loop.wake();
  };
  const secrets = startSecrets(runtime, topology, region, {
    ...parts,
    signTableAgain: (signal) => signTableAgain(parts, signal),
  });
  const journeys = startSyntheticChecks(runtime, topology, region, parts.prober);
  const dependencies = startDependencies(runtime, topology, parts.prober);
  startFeatureLevel(runtime, controller.state);
  const losses = createLosses(runtime);
  const archiving = startArchiving(runtime, {
    region,
    parts,
    state: controller.state,
    wasHeard: wasSeenAlive,
  });
  const hostChecks =
    parts.checkHost &&
    startHostChecks(runtime, {
      state: controller.state,
      readRequirements: (member) => parts.members.get(member)?.database.requirements?.(),
      checkHost: parts.checkHost,
    });
  if (parts.runArchiveTask)
    startRestoring(
      runtime,
      controller.state,
      archiving.view,
      parts.runArchiveTask,
      () => view().hostChecks ?? [],
    );
  const majorUpgrades = startMajorUpgrades(runtime, { ...controller, parts, archiving });
  const healthProblems = new Map<string, string>();
  const view = (): StatusView => {
    const archives = archiving.view();
    const status = withProblems(shownStatus(controller.state(), parts, losses.isSettled), healthProblems);
    const living = liveRegions(hostViews(status));
    const traffic = trafficFailover.view(living);
    return {
      ...status,
      services: withLocalRegions(status.services, trafficFailover.fasterLocally(living)),
      ...(traffic && { traffic }),
      ...outcomes.status(),
      saidAt: parts.clock.wall(),
      ...alertStatus(notifying, topology),
      ...(journeys.view().length > 0 && { journeys: journeys.view() }),
      ...(dependencies.view().length > 0 && { dependencies: dependencies.view() }),
      ...(archives.length > 0 && { archives }),
      ...hostChecks?.status(living),
      ...planning.told(),
      ...liveDrills.told(),
      ...parts.toldOfAccess?.(),
      ...(parts.certificates?.sights().length && { certificates: parts.certificates.sights() }),
      ...(parts.certificates?.revocationLists().length && {
        revocationLists: parts.certificates.revocationLists(),
      }),
    };
  };
  const audited = { ...parts, audit: parts.plans?.note };
  const trafficFailover = createTrafficFailover(runtime, {
    ...options,
    parts: audited,
    view,
    state: controller.state,
  });
  const liveDrills: LiveDrills = createLiveDrills(runtime, {
    topology,
    region,
    boot: options.boot,
    parts: audited,
    view,
    state: controller.state,
    incidents: () => readIncidents(parts),
    whyNoEvacuation: (service, from) => whyNoEvacuation(controller.state(), service, from, parts.clock),
  });
  // These loops wake together, and the status is most of their cost.
  let shared: { state: AgentState; at: number; view: StatusView } | undefined;
  const sharedView = () => {
    const [state, at] = [controller.state(), parts.clock.now()];
    if (shared?.state !== state || shared.at + sharedViewMs < at) shared = { state, at, view: view() };
    return shared.view;
  };
  const outcomes: Outcomes = startOutcomes(runtime, {
    topology,
    region,
    parts,
    dataStores: () => sharedView().dataStores,
    checks: journeys.view,
  });
  const trail = startRecentHistory(sharedView, runtime, options.seenBefore, options.savedHistory);
  const notifying: Alerting = startAlerts(runtime, { topology, region, parts, trail, view: sharedView });
  const watching = watchStore(parts.store, heard, parts.log, stopping.signal, (record) => {
    for (const listener of runtime.listeners) listener(record);
    options.onOther?.(record);
  });
  // Not derived from the renewal interval, because a fitted lease renews as often as its host requires.
  const paceMs = topology.profile.leaseMs / 5;
  const calmEveryMs = Math.max(inspectEveryMs, Math.min(500, paceMs / 2));
  const addMember = (name: MemberName, unit: MemberParts) => {
    const loop = inspectRound(
      parts,
      name,
      unit,
      { everyMs: inspectEveryMs, calmEveryMs: isSynchronous(topology, name) ? calmEveryMs : inspectEveryMs },
      (event) =>
        controller.tell(
          withRemarks(event, [
            ...singletons.remarksOn(name),
            ...updateRemarksOn(name),
            ...(fallbacks.get(name)?.remarks() ?? []),
          ]),
        ),
      runtime,
    );
    loops.set(name, loop);
    unit.database.onLost(() => loop.wake());
  };
  for (const [name, unit] of parts.members) addMember(name, unit);
  const probing = startProbing({
    services: topology.services,
    everyMs: 500,
    calmEveryMs: 1000,
    isCautious: topology.profile.name === "cautious",
    hasSlowRequest: trafficFailover.hasSlowRequest,
    prober: parts.prober,
    clock: parts.clock,
    tell: controller.tell,
    problems: healthProblems,
    signal: stopping.signal,
  });

  const { every } = runtime;
  neighboursRound(parts, planesEveryMs, controller.tell, runtime, () =>
    publishedRoundTrips(
      topology,
      parts.distances?.() ?? new Map(),
      controller.state().roundTripMs ?? controller.state().agents[region]?.record.roundTripMs,
    ),
  );
  startReachability(runtime, controller, parts);
  rolesRound(parts, topology, rolesEveryMs, runtime);
  if (fallbacks.size > 0 || topology.edges.some(({ tcpReads }) => tcpReads !== undefined))
    loops.set(
      "readers",
      every("routing readers", readersEveryMs, () => readers.look(controller.state())),
    );
  every("connecting to other agents", peersEveryMs, () => parts.peers.keepNear(stopping.signal));
  const seenOrders = options.seenOrders ?? new Map();
  every("expiring orders", ordersEveryMs, () =>
    expireOrders(parts, seenOrders, ordersOf(controller.state())),
  );
  const reviews = createReviews({
    topology,
    region,
    parts,
    trail,
    measure: outcomes.impact,
    alarm: notifying.last,
  });
  every("recording the evidence of an alert", evidenceEveryMs, reviews.look);
  const demand = createDemand(topology, region, parts, view);
  every("recording the request rate", countEveryMs, demand.look);
  if (topology.services.length > 0) every("traffic failover", trafficEveryMs, trafficFailover.look);
  const planning = startPlanning(runtime, { ...options, view, state: controller.state });
  const updateRemarksOn = startPackageUpdates(runtime, {
    state: controller.state,
    view,
    isUpgrading: (name) =>
      majorUpgrades.all().some(({ dataStore, phase }) => dataStore === name && phase !== "done"),
    refusal: (dataStore) => planning.guard.against([{ act: "restart", on: { dataStore } }])?.because,
    submit: planning.ordering.submit,
  });

  return {
    state: controller.state,
    view,
    secrets,
    outcomes,
    trail,
    notifying,
    losses,
    reviews,
    rehearsals: createDrillRecords(parts),
    archiving,
    liveDrills,
    majorUpgrades,
    demand,
    planning,
    checks: () => [...journeys.history(), ...dependencies.history()],
    counted: () => ({
      ...counted,
      unsent: notifying.unsent().size,
      journeys: journeys.view(),
      firing: notifying.firing(),
      ...outcomes.status(),
    }),
    answerPeer: (question, timeoutMs) =>
      new Promise((resolve) => {
        lastPeerId++;
        const id = lastPeerId;
        const cancel = parts.clock.after(timeoutMs, () =>
          resolve({ kind: "refused", because: `no answer within ${timeoutMs} ms` }),
        );
        performer.onPeerAnswer(id, (answer) => {
          cancel();
          resolve(answer.promised ? { kind: "promised" } : { kind: "refused", because: answer.because });
        });
        controller.tell({
          kind: "peer-asked",
          id,
          from: question.from,
          dataStore: question.dataStore,
          epoch: question.epoch,
          revision: question.revision,
        });
      }),
    addMember,
    healthProblems,
    takeSeal: ({ member, ...told }) => controller.tell({ kind: "seal-told", member, told }),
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

/** Adds remarks to an inspection. They reach the status of every region through the agent's record. */
function withRemarks(event: AgentEventBody, more: readonly MemberDiagnostic[]): AgentEventBody {
  if (event.kind !== "member-inspected" || more.length === 0) return event;
  return { ...event, seen: { ...event.seen, remarks: [...(event.seen.remarks ?? []), ...more] } };
}

function sayRival(rival: Exclude<DuplicateAgent, null>, region: RegionName): string {
  switch (rival) {
    case "earlier":
      return `another agent of ${region} was running already, so this one stops: if this host is a copy, switch it off, or give it a region of its own`;
    case "later":
      return `another agent of ${region} has started, perhaps on a copy of this host: switch that host off, or give it a region of its own`;
    case "resumed":
      return "this host was resumed from a snapshot with its memory, or is a copy of one that runs: the agent starts again";
    default:
      return rival satisfies never;
  }
}

/** Whether the member's data is synchronous. Asynchronous members are always inspected at the full rate, since the age of positions counts. */
function isSynchronous(topology: Topology, member: MemberName): boolean {
  const store = topology.dataStores.find(({ members }) => members.some(({ name }) => name === member));
  return store?.replication === "synchronous";
}
