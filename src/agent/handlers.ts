/** Serves API requests from the state of the agent and the control store. */

import type { AgentState } from "../core/machine/state.ts";
import { noUsers } from "../core/model/access/users.ts";
import type { ReadinessView } from "../core/model/review/readiness.ts";
import type { StatusView } from "../core/model/status.ts";
import { degradationsOf } from "../core/model/traffic/degradation.ts";
import { firstConditionAt } from "../core/review/alert.ts";
import { headlineOf } from "../core/review/alert-text.ts";
import { titleOf } from "../core/review/incident.ts";
import { type ReadinessFacts, readinessOf } from "../core/review/readiness.ts";
import { alertsOfChanges, trendsOf } from "../core/review/trends.ts";
import { planNames } from "../features/plans/decisions/expand.ts";
import { viewRun } from "../features/plans/decisions/run-view.ts";
import { renewalOverdueMs } from "../host/trust/credentials.ts";
import type { Agent } from "./agent.ts";
import type { ApiEvent, ApiHandlers, ReplayLags } from "./api/handlers.ts";
import { noRuns } from "./operations/orders.ts";
import type { AgentParts } from "./parts.ts";
import { createLiveView } from "./status/live-view.ts";
import { estimatesFor, outlookOf, outlookWithout, withAccount } from "./status/outlook.ts";
import { readIncidents } from "./store/incidents.ts";
import { agentMetrics } from "./telemetry/metrics.ts";

const readTimeoutMs = 2000;
const peerAnswerMs = 1000;
const judgedForMs = 60_000;

/** The agent without `addMember`: the API cannot add members, only their own host can. */
type AskedAgent = Omit<Agent, "addMember" | "rest" | "healthProblems">;

/** Replay lag of the members beside this agent. */
function replayLags(state: AgentState): { readonly replay?: ReplayLags } {
  const late = Object.values(state.dataStores).flatMap(({ member, local }) => {
    const lag = local.inspection?.replay;
    if (member === null || !lag) return [];
    return [[member, { behindBytes: lag.behindBytes, behindMs: lag.behindMs }] as const];
  });
  return late.length === 0 ? {} : { replay: Object.fromEntries(late) };
}

export function createHandlers(agent: AskedAgent, parts: AgentParts): ApiHandlers {
  const { clock } = parts;
  const databases = () => [...parts.members].filter(([, { database }]) => !database.readTail);
  const kept = () => [...parts.members.values()].flatMap(({ database }) => database.lostVersions ?? []);
  const status = () => agent.view();
  const complete = (view: StatusView) => withAccount(agent.state().topology, view);
  const live = createLiveView(clock, status, complete);

  const runs = () => agent.planning.runs?.all() ?? [];

  const degradations = () =>
    Object.values(agent.state().levels).flatMap(({ record }) => degradationsOf(record));

  let judged: ReadinessView | null = null;
  let records: Pick<ReadinessFacts, "incidents" | "drills" | "demand"> | null = null;
  const readiness = async () => {
    try {
      const [changes, drills, demand] = await Promise.all([
        readIncidents(parts),
        agent.drillRecords.all(),
        agent.demand.all(),
      ]);
      records = { incidents: changes, drills, demand };
    } catch (error) {
      // An unresponsive control store must lower the grade. The last records read still show what was proven.
      if (records === null) throw error;
    }
    const [{ topology }, view] = [agent.state(), status()];
    judged = readinessOf({
      ...records,
      topology,
      view,
      runs: runs(),
      now: clock.wall(),
      certificateLateMs: renewalOverdueMs,
      planNames: planNames(topology),
      people: parts.people?.() ?? noUsers,
      computed: estimatesFor(topology),
      outlook: (lost) => outlookWithout(topology, view, lost),
    });
    return judged;
  };

  return {
    ready() {
      const state = agent.state();
      if (!state.storeLoaded) return { ready: false, because: "the control store has not been read yet" };
      const unseenMs = clock.now() - state.lastStoreWriteAt;
      return unseenMs <= state.topology.profile.leaseMs
        ? { ready: true, because: "", ...replayLags(state) }
        : { ready: false, because: `the control store has not answered for ${Math.round(unseenMs)} ms` };
    },
    status: () => complete(status()),
    recent: () => agent.recentHistory.recent(),
    outcomeHistory: (id) => agent.outcomes.history(id),
    outcomeReport: (edges) => agent.outcomes.report(edges),
    outlook: () => outlookOf(agent.state().topology, status()),
    routers: () => parts.planes.view(clock.timeout(readTimeoutMs)),
    purgeCaches: async (service) =>
      service === null || agent.state().topology.services.some(({ name }) => name === service)
        ? parts.planes.purgeCaches(service)
        : null,
    sessions: () =>
      Promise.all(
        databases().map(async ([member, { gate }]) => {
          if (gate === null) return { member, sessions: null, because: "the member has no Holdfast gate" };
          return gate.sessions(member, clock.timeout(readTimeoutMs)).then(
            (sessions) => ({ member, sessions, because: "" }),
            (error: Error) => ({ member, sessions: null, because: error.message }),
          );
        }),
      ),
    async submit(id, body, signal, owner) {
      const outcome = await agent.planning.ordering.submit(id, body, signal, owner);
      // An operator who decides on a failover also acknowledges the alert that requested it, so that other
      // operators know.
      const isDecision = body.kind === "approve" || body.kind === "allow-data-loss";
      if (isDecision && outcome.kind === "accepted" && !outcome.repeated)
        agent.notifying.acknowledgeDecision(body.by);
      return outcome;
    },
    degrade: (service, body, signal) => agent.planning.ordering.degrade(service, body, signal),
    drain: (...order) => agent.planning.ordering.drain(...order),
    queue: (body, signal) => agent.planning.queue(body, signal),
    cancelOperation: (...order) => agent.planning.cancel(...order),
    request: (id) => agent.state().requests[id]?.record ?? null,
    async incidents() {
      const [changes, alerts] = [await agent.reviews.incidents(), await agent.reviews.alerts()];
      const alertOf = alertsOfChanges(alerts, changes, clock.wall());
      return [
        // The first primary of a new data store is not an incident.
        ...changes
          .filter(({ kind }) => kind !== "bootstrap")
          .map((one) => ({
            id: one.id,
            title: titleOf(one),
            beganAt: new Date(one.impactAt).toISOString(),
            status: one.status,
            partOf: alertOf.get(one.id),
          })),
        ...alerts.map((alert) => ({
          id: alert.id,
          title: headlineOf(alert),
          beganAt: new Date(firstConditionAt(alert)).toISOString(),
          status: alert.closedAt === null ? "stands" : "ended",
        })),
        ...runs().map(({ id, plan, by, at, ended }) => ({
          id,
          title: `plan ${plan}, begun by ${by}`,
          beganAt: new Date(at).toISOString(),
          status: ended === null ? "stands" : "ended",
        })),
        ...degradations().map(({ id, service, level, by, at, ended }) => ({
          id,
          title: `${service} degraded to level ${level} by ${by}`,
          beganAt: new Date(at).toISOString(),
          status: ended === null ? "stands" : "ended",
        })),
      ].sort((a, b) => (a.beganAt < b.beganAt ? 1 : -1));
    },
    incident: async (id) =>
      degradations().find((degradation) => degradation.id === id) ??
      runs()
        .map(viewRun)
        .find((run) => run.id === id) ??
      (await agent.reviews.incident(id)),
    review: (id) => agent.reviews.review(id, runs()),
    actions: () => agent.reviews.actions(),
    changeReview: (id, { by, ...body }, signal) => agent.reviews.change(id, body, by, signal),
    checks: () => ({ checks: agent.checks() }),
    lostVersions: async () => (await Promise.all(kept().map((each) => each.list()))).flat(),
    async settleVersion(id, { act, by }) {
      let because = "this region has no active-active data store";
      for (const each of kept()) {
        because = await each.resolve(id, act, by);
        if (because === "") return "";
      }
      return because;
    },
    drills: () => agent.drillRecords.all(),
    plans: () => agent.planning.plans.view(),
    checkPlans: async () => ({ region: agent.state().self, steps: await agent.planning.check() }),
    runs: () => runs().map(viewRun),
    startRun: (...order) => agent.planning.ordering.startRun(...order),
    answerRun: async (id, body, whyNotOther, signal) =>
      (await agent.planning.runs?.answer(id, body, whyNotOther, signal)) ?? noRuns,
    requestBackup: (targets, signal) => agent.archiving.requestBackup(targets, signal),
    faults: () => agent.liveDrills.all(),
    injectFault: (...order) => agent.planning.ordering.injectFault(...order),
    stopFault: (by, signal) => agent.liveDrills.stop(by, signal),
    majorUpgrades: () => agent.majorUpgrades.all(),
    upgradeMajor: (...order) => agent.planning.ordering.upgradeMajor(...order),
    upgradePiece: async (member, index) =>
      (await parts.members.get(member)?.database.majorUpgrade?.readPiece(index)) ?? null,
    hotPages: (member) => agent.warming.listHot(member),
    refreshCopy: (member, name) => agent.singletons.refreshCopy(member, name),
    topUpCache: (member, request) => agent.warming.topUp(member, request),
    fileDrill: (body, by, signal) => agent.drillRecords.file(body, by, signal),
    trends: async () =>
      trendsOf({
        incidents: await agent.reviews.incidents(),
        evidence: await agent.reviews.evidence(),
        impacts: await agent.reviews.impacts(),
        drills: await agent.drillRecords.all(),
        availabilities: agent.state().topology.services.map(({ objectives }) => objectives.availability),
        now: clock.wall(),
        measure: agent.outcomes.impact,
        measureBudget: agent.outcomes.budgetUsed,
        monthOf: (at) => new Date(at).toISOString().slice(0, 7),
      }),
    readiness,
    settle: (id, { by, why }, signal) => agent.losses.settle(id, by, why, status(), signal),
    acknowledge: (by, signal) => agent.notifying.acknowledge(by, signal),
    silence: (body, signal) => agent.notifying.silences.change(body, signal),
    tryNotifier: (name, by, signal) => agent.notifying.try(name, by, signal),
    secrets: () => agent.secrets.view(),
    changeSecrets: (...order) => agent.planning.ordering.changeSecrets(...order),
    peer: (question) => agent.respondToPeer(question, peerAnswerMs),
    seal: (notice) => agent.receiveSeal(notice),
    wal: async ({ copy, from, length }, signal) => {
      const database = parts.members.get(copy)?.database;
      return (await (database?.readTail ?? database?.readSealed)?.(from, length, signal)) ?? null;
    },
    metrics: () => {
      // The next scrape gets the result, so that no scrape waits for the control store.
      if (judged === null || judgedForMs < clock.wall() - judged.at) void readiness().catch(() => undefined);
      const counted = {
        ...agent.counters(),
        archives: status().archives ?? [],
        readiness: judged,
        droppedLogs: parts.droppedLogs?.() ?? 0,
      };
      return agentMetrics(agent.state(), clock.now(), counted, parts.certificates);
    },
    async *events(signal): AsyncIterable<ApiEvent> {
      let number = 0;
      for await (const view of live.watch(signal))
        yield { id: `${agent.state().boot}-${++number}`, kind: "status", data: view };
    },
  };
}
