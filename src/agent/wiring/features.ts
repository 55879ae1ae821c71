/** Starts the features of an agent, and connects them: features never import each other. */

import type { AgentState } from "../../core/machine/state.ts";
import type { StatusView } from "../../core/model/status.ts";
import { startAlerts } from "../../features/alerts/controller.ts";
import { startArchiving } from "../../features/archive/controller.ts";
import { searchForRecovery } from "../../features/archive/recovery-search.ts";
import type { Clocks } from "../../features/clocks/controller.ts";
import { createLiveDrills } from "../../features/drills/live-drills.ts";
import { startExternalStores } from "../../features/external-store/controller.ts";
import { startFeatureLevel } from "../../features/feature-level/controller.ts";
import { type HostChecks, startHostChecks } from "../../features/host-checks/controller.ts";
import { startMajorUpgrades } from "../../features/major-upgrade/controller.ts";
import { startOutcomes } from "../../features/outcomes/controller.ts";
import { startPackageUpdates } from "../../features/package-updates/controller.ts";
import { startRestoring } from "../../features/restore/controller.ts";
import { startSecrets } from "../../features/secrets/controller.ts";
import { whyNoEvacuation } from "../../features/traffic-failover/automatic-drains.ts";
import { createTrafficFailover, trafficEveryMs } from "../../features/traffic-failover/traffic-failover.ts";
import { expireOrders, ordersOf } from "../../features/traffic-orders/orders.ts";
import { startDependencies } from "../checks/dependencies.ts";
import { startResolverChecks } from "../checks/resolvers.ts";
import { startSyntheticChecks } from "../checks/synthetic-checks.ts";
import { countEveryMs, createDemand } from "../history/demand.ts";
import { watchLastMoves } from "../history/last-moves.ts";
import { createLosses } from "../history/losses.ts";
import { startRecentHistory } from "../history/recent-history.ts";
import { startRetention } from "../history/retention.ts";
import { createReviews } from "../history/reviews.ts";
import { createImpactSharing } from "../history/shared-impacts.ts";
import { reportFailbackBlockers } from "../operations/failback.ts";
import { startPlanning } from "../planning.ts";
import { wasSeenAlive } from "../status/served-by.ts";
import { readIncidents } from "../store/incidents.ts";
import { renewTableSignature } from "../store/sign-table.ts";
import type { Machine } from "./machine.ts";
import type { Wiring } from "./options.ts";

const evidenceEveryMs = 5000;

/** Covers one wake-up of the loops. */
const sharedViewMs = 20;

/** An operator's order is lifted at most this long after it expires. */
const ordersEveryMs = 500;

export type Features = ReturnType<typeof startFeatures>;

/** Starts the features that contribute to the status, except plans. */
export function startFeatures(wiring: Wiring, machine: Machine, clocks: Clocks) {
  const { topology, region, parts, runtime } = wiring;
  const secrets = startSecrets(runtime, topology, region, {
    ...parts,
    renewTableSignature: (signal) => renewTableSignature(parts, signal),
  });
  const syntheticChecks = startSyntheticChecks(runtime, topology, region, parts.prober);
  const { dependencies, hostChecks } = startChecks(wiring, machine, clocks);
  startFeatureLevel(runtime, machine.controller.state);
  const dataProtection = startDataProtection(wiring, machine, clocks);
  const externalStores =
    parts.plans &&
    startExternalStores(runtime, {
      ...machine.controller,
      commands: parts.plans.commands,
      isAgentAlive: wasSeenAlive,
    });
  const traffic = createTrafficControl(wiring, machine);
  const monitoring = startMonitoring(wiring, machine, syntheticChecks);
  return {
    secrets,
    syntheticChecks,
    dependencies,
    hostChecks,
    externalStores,
    ...dataProtection,
    ...traffic,
    ...monitoring,
  };
}

/** Starts the checks of this host, and of what its services depend on. */
function startChecks({ topology, region, parts, runtime }: Wiring, { controller }: Machine, clocks: Clocks) {
  const { checkHost } = parts;
  const external = startDependencies(runtime, topology, parts.prober);
  const resolvers = startResolverChecks(runtime, {
    topology,
    host: region,
    resolveName: parts.resolveName,
    table: () => controller.state().routing.signed?.table,
    stored: () => hostChecks?.stored()?.resolvers ?? [],
    onChange: () => hostChecks?.checkNow(),
  });
  const hostChecks: HostChecks | undefined =
    checkHost &&
    startHostChecks(runtime, {
      state: controller.state,
      readRequirements: (member) => parts.members.get(member)?.database.requirements?.(),
      async checkHost(data) {
        const own = await checkHost(data);
        const { problems, ...measurements } = resolvers.findings();
        const suppliers = [...(own.suppliers ?? []), ...external.suppliers()];
        return {
          ...own,
          ...measurements,
          problems: [...own.problems, ...problems, ...clocks.problems()],
          suppliers,
        };
      },
    });
  const dependencies = {
    view: () => [...external.view(), ...resolvers.view()],
    history: () => [...external.history(), ...resolvers.history()],
  };
  return { dependencies, hostChecks };
}

function startDataProtection(
  { region, parts, runtime, view }: Wiring,
  { controller }: Machine,
  clocks: Clocks,
) {
  const losses = createLosses(runtime);
  const archiving = startArchiving(runtime, {
    region,
    parts,
    state: controller.state,
    isAgentAlive: wasSeenAlive,
    clocks,
  });
  searchForRecovery(runtime, {
    state: controller.state,
    openDestination: parts.openDestination,
    onNoRecovery: () => controller.dispatch({ kind: "recovery-excluded" }),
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
  return { losses, archiving, majorUpgrades };
}

function createTrafficControl(wiring: Wiring, { controller }: Machine) {
  const { topology, region, parts, runtime, view } = wiring;
  const audited = { ...parts, audit: parts.plans?.note };
  const trafficFailover = createTrafficFailover(runtime, {
    ...wiring,
    parts: audited,
    state: controller.state,
  });
  const liveDrills = createLiveDrills(runtime, {
    topology,
    region,
    boot: wiring.boot,
    parts: audited,
    view,
    state: controller.state,
    incidents: () => readIncidents(parts),
    whyNoEvacuation: (service, from) => whyNoEvacuation(controller.state(), service, from, parts.clock),
  });
  return { trafficFailover, liveDrills };
}

function startMonitoring(
  wiring: Wiring,
  { controller }: Machine,
  syntheticChecks: ReturnType<typeof startSyntheticChecks>,
) {
  const { topology, region, parts, runtime, view } = wiring;
  // These loops wake together, and the status is most of their cost.
  let shared: { state: AgentState; at: number; view: StatusView } | undefined;
  const sharedView = () => {
    const [state, at] = [controller.state(), parts.clock.now()];
    if (shared?.state !== state || shared.at + sharedViewMs < at) shared = { state, at, view: view() };
    return shared.view;
  };
  const outcomes = startOutcomes(runtime, {
    topology,
    region,
    parts,
    dataStores: () => sharedView().dataStores,
    checks: syntheticChecks.view,
  });
  const recentHistory = startRecentHistory(sharedView, runtime, wiring.seenBefore, wiring.savedHistory);
  const notifying = startAlerts(runtime, {
    topology,
    region,
    parts,
    recentHistory,
    view: sharedView,
  });
  return { outcomes, recentHistory, notifying, withLastMove: watchLastMoves(runtime, controller.state) };
}

/** Starts the work that acts on the status: orders, reviews, traffic failover, plans and rolling restarts. */
export function startOperations(wiring: Wiring, { controller }: Machine, features: Features) {
  const { topology, region, parts, runtime, view } = wiring;
  const { recentHistory, outcomes, notifying, trafficFailover, majorUpgrades } = features;
  const { every } = runtime;
  const seenOrders = wiring.seenOrders ?? new Map();
  every("expiring orders", ordersEveryMs, () =>
    expireOrders(parts, seenOrders, ordersOf(controller.state())),
  );
  const reviews = createReviews({
    topology,
    region,
    parts,
    recentHistory,
    measure: outcomes.impact,
    alarm: notifying.last,
  });
  every("recording the evidence of an alert", evidenceEveryMs, reviews.collect);
  every(
    "sharing the figures of incidents",
    evidenceEveryMs,
    createImpactSharing(runtime, outcomes.impact, notifying.last),
  );
  if (parts.kept) startRetention(runtime, controller.state, parts.kept);
  const demand = createDemand(topology, region, parts, view);
  every("recording the request rate", countEveryMs, demand.collect);
  if (topology.services.length > 0) every("traffic failover", trafficEveryMs, trafficFailover.reconcile);
  const planning = startPlanning(runtime, {
    ...wiring,
    state: controller.state,
    features: { upgrades: majorUpgrades, drills: features.liveDrills, secrets: features.secrets },
  });
  reportFailbackBlockers(runtime, controller, planning.operations);
  const updateRemarksOn = startPackageUpdates(runtime, {
    state: controller.state,
    operations: planning.operations,
    refusal: (dataStore) => planning.guard.checkGuardrails([{ act: "restart", on: { dataStore } }])?.because,
    submit: planning.ordering.submit,
  });
  return { reviews, demand, planning, updateRemarksOn };
}
