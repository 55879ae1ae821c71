/** Describes the record of each feature as an operation. Admission describes a request in the same way before its record exists. */
import { automaticRequester, shutdownRequestPrefix } from "../../core/machine/failback.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { UpgradeRecord } from "../../core/model/database/major-upgrade.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Operation, OperationKind } from "../../core/model/operations/operation.ts";
import { isUpdateRestart } from "../../core/model/package-update.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import { type FaultBody, faultText } from "../../core/model/review/fault.ts";
import type { RolloutView } from "../../core/model/rollout.ts";
import type { Run } from "../../core/model/run.ts";
import { isInScope, type Scope, scopeOf } from "../../core/model/scope.ts";
import { isTargetOf } from "../../core/model/survival.ts";
import { type Member, membersAndWalCopy, type Topology } from "../../core/model/topology.ts";
import { type DrainHold, type DrainRecord, drainName } from "../../core/model/traffic/drain.ts";
import { drillPlanName } from "../../features/plans/decisions/expand.ts";

export type Described = Omit<Operation, "id">;

const unowned = { owner: "", dataStores: [], places: [], isCancellable: true } as const;

export function describeRequest(state: AgentState, request: RequestRecord): Described {
  const { id, by, why, at, dataStore, toRegion, toMember, status, detail, cancelledBy } = request;
  const store = state.dataStores[dataStore ?? ""]?.dataStore;
  const isManaged = store !== undefined;
  const isMove = request.kind === "switchover" || request.kind === "failback";
  const kind = kindOfRequest(request, isManaged);
  const targets = toRegion === null ? [] : (store?.members.filter((one) => isTargetOf(request, one)) ?? []);
  const target =
    toRegion === null ? "" : ` ${request.kind === "reseed" ? "in" : "to"} ${toMember ?? toRegion}`;
  const time = request.restore?.to;
  const moment =
    time === undefined
      ? ""
      : ` to ${time === null ? "the data that was set aside" : new Date(time).toISOString()}`;
  const name = { approve: "failover", "allow-data-loss": "forced failover" }[request.kind as string];
  // The first line of a running switchover repeats its requester and reason.
  const isFirstLine = isManaged && isMove && status === "running" && !request.isWaiting;
  const progress = (isFirstLine ? "" : detail) || status;
  return {
    ...unowned,
    kind,
    record: `request/${id}`,
    title: `${name ?? request.kind} of ${dataStore}${target}${moment}`,
    dataStores: dataStore === null ? [] : [dataStore],
    // With several targets, the lease machine chooses one that is not in maintenance.
    places: targets.length === 1 ? targets.map(scopeOf) : [],
    by,
    why,
    at,
    progress: cancelledBy === undefined ? progress : `${cancelledBy} has cancelled it, and it is stopping`,
    isCancellable: kind !== "failover" && isBeforePointOfNoReturn(state, request),
  };
}

function kindOfRequest(request: RequestRecord, isManaged: boolean): OperationKind {
  const { id, kind } = request;
  // A switchover is also how an operator rescues a change of an external data store that is stuck.
  if (!isManaged || id.startsWith(shutdownRequestPrefix)) return "failover";
  if (isUpdateRestart(request)) return "housekeeping";
  if (kind === "switchover" || kind === "failback") return "switchover";
  return kind === "restart" || kind === "reseed" || kind === "restore" ? kind : "failover";
}

function isBeforePointOfNoReturn(state: AgentState, request: RequestRecord): boolean {
  const { dataStore, lease } = state.dataStores[request.dataStore ?? ""] ?? {};
  const { handover, restored, phase, epoch = 0 } = lease?.record ?? {};
  if (request.kind === "restart") return true;
  if (request.kind === "reseed") {
    // A standby that has begun has deleted its data.
    const member = dataStore?.members.find((one) => isTargetOf(request, one));
    return request.isWaiting || isAgentSilent(state, member);
  }
  if (handover?.request === request.id || restored?.request === request.id) return false;
  if (request.kind === "restore" || request.status === "pending") return true;
  return phase === "committed" && (request.ifEpoch === 0 || epoch === request.ifEpoch);
}

/** Measured against this agent's last write, so that its own isolation makes no other agent look silent. */
export function isAgentSilent(state: AgentState, member: Member | undefined): boolean {
  const seenAt = state.agents[member ? hostOf(member) : ""]?.seenAt ?? state.startedAt;
  return seenAt + 2 * state.timing.silentMs < state.lastStoreWriteAt;
}

type RunFacts = Pick<Run, "request" | "plan" | "now" | "by" | "why" | "at" | "steps" | "progress">;

export function describeRun(topology: Topology, run: RunFacts): Described {
  const { plan, by, why, at, steps, progress } = run;
  const acts = steps.map(({ act }) => act);
  const drains = acts.flatMap((act) => (act.kind === "drain" || act.kind === "undrain" ? [act] : []));
  const maintenance = drains.find((act) => act.maintenance);
  const isStart = maintenance?.kind === "drain";
  const moved = acts.flatMap((act) =>
    act.kind === "switchover" || act.kind === "failback" ? act.dataStore : [],
  );
  const isDrill = plan === drillPlanName && by === automaticRequester;
  const current = steps.filter(({ id }) => !["done", "skipped", undefined].includes(progress[id]?.state));
  const texts = current.map(
    ({ id }) => `step ${id}${progress[id]?.state === "asks" ? " waits for an operator" : ""}`,
  );
  const planned = isDrill ? "drill" : run.now === "unplanned" && !maintenance ? "failover" : "plan";
  return {
    ...unowned,
    kind: isStart ? "maintenance-start" : planned,
    record: `run/${run.request}`,
    title: maintenance
      ? `${isStart ? "start" : "end"} of the maintenance of ${maintenance.region}`
      : `plan ${plan}`,
    dataStores: isStart ? storesIn(topology, maintenance.region) : [...new Set(moved)],
    places: [...new Set(drains.map(({ region, service = null }) => drainName({ region, service })))],
    by,
    why,
    at,
    progress: texts.join(", "),
  };
}

function storesIn({ dataStores }: Topology, scope: Scope): readonly string[] {
  return dataStores
    .filter((store) => membersAndWalCopy(store).some((member) => isInScope(scope, member)))
    .map(({ name }) => name);
}

export function describeHold(
  topology: Topology,
  drain: Pick<DrainRecord, "region" | "service">,
  { owner, by, why, at, percent, forMs, isMaintenance }: DrainHold,
): Described {
  const name = drainName(drain);
  return {
    ...unowned,
    kind: isMaintenance ? "maintenance" : "drain",
    record: `drain/${name} ${owner}`,
    title: isMaintenance
      ? `maintenance of ${name}`
      : `drain of ${name}${percent < 100 ? ` by ${percent} %` : ""}`,
    dataStores: isMaintenance ? storesIn(topology, drain.region) : [],
    places: [name],
    owner,
    by,
    why,
    at,
    progress: forMs === 0 ? "" : `until ${new Date(at + forMs).toISOString()}`,
  };
}

type UpgradeFacts = Pick<UpgradeRecord, "id" | "dataStore" | "action" | "to" | "by" | "why" | "at" | "phase">;

export function describeUpgrade({ id, dataStore, action, to, by, why, at, phase }: UpgradeFacts): Described {
  const upgrade = `upgrade of ${dataStore} to PostgreSQL ${to}`;
  const titles = {
    upgrade,
    check: `check for the ${upgrade}`,
    rehearse: `rehearsal of the ${upgrade}`,
    "roll-back": `rollback of the upgrade of ${dataStore}`,
    "drop-old": `removal of the data from before the upgrade of ${dataStore}`,
  };
  return {
    ...unowned,
    kind: "upgrade",
    record: `upgrade/${id}`,
    title: titles[action],
    dataStores: [dataStore],
    by,
    why,
    at,
    progress: phase,
    isCancellable: phase !== "resuming" && phase !== "finishing",
  };
}

type RolloutFacts = Pick<RolloutView, "number" | "by" | "why" | "at" | "regions" | "reached" | "isWell">;

export function describeRollout({ number, by, why, at, regions, reached, isWell }: RolloutFacts): Described {
  return {
    ...unowned,
    kind: "rollout",
    // Two agents may choose the same number at once.
    record: `topology/${number} ${at}`,
    title: `rollout of topology ${number}`,
    by,
    why,
    at,
    progress: isWell
      ? "waits for its confirmation"
      : `${regions[reached - 1]} is applying it (${reached} of ${regions.length})`,
  };
}

export function describeDrill(drill: FaultBody & { readonly at: number }): Described {
  const { id, fault, by, why, at } = drill;
  return {
    ...unowned,
    kind: "drill",
    record: `fault/${id}`,
    title: "live drill",
    dataStores: fault.kind === "primary-crash" ? [fault.dataStore] : [],
    by,
    why,
    at,
    progress: faultText(drill),
  };
}
