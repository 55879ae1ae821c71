/** Watches and changes the external data stores of a topology. The lease machine only publishes their routes. */

import { drainsOf } from "../../core/machine/drains.ts";
import type { AgentEventBody } from "../../core/machine/event.ts";
import { groupRegionsOf } from "../../core/machine/placement/group-regions.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { ExternalStore } from "../../core/model/database/external.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import type { DataStoreView } from "../../core/model/status.ts";
import { vantageGroupsOf } from "../../core/model/voters.ts";
import { isSameJson } from "../../core/traffic/canonical.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import { startController } from "../../runtime/controller.ts";
import { type Records, watchRecords } from "../../runtime/records.ts";
import type { Loop, Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { storeTimeoutMs, writeUntilKnown } from "../../runtime/writes.ts";
import { type Commands, openCommands } from "./commands.ts";
import type { Result } from "./decisions/change.ts";
import { type Effect, type Facts, isCurrent, nextStep } from "./decisions/next.ts";
import {
  decodeRecord,
  type HostReport,
  initialRecord,
  reportKey,
  type WriterRecord,
  writerKey,
  writerOf,
} from "./decisions/record.ts";
import type { Evidence } from "./decisions/verdict.ts";
import { afterCheck, type Watch } from "./decisions/watch.ts";
import { perform } from "./effects.ts";
import { viewExternalStore } from "./view.ts";

interface Options {
  state(): AgentState;
  dispatch(event: AgentEventBody): void;
  isAgentAlive(state: AgentState, host: HostName): boolean;
  readonly commands: HostCommands;
}

const [idleEveryMs, changingEveryMs] = [500, 50];

/** Returns a function that gives their status. */
export function startExternalStores(runtime: Runtime, options: Options): () => readonly DataStoreView[] {
  const stores = (options.state().topology.externalStores ?? []).map((store) =>
    startStore(runtime, options, store),
  );
  return () => stores.map((evidence) => viewExternalStore(evidence()));
}

function startStore(runtime: Runtime, options: Options, store: ExternalStore): () => Evidence {
  const { clock } = runtime;
  const { state } = options;
  const key = writerKey(store.name);
  const records = watchRecords(runtime, key, decodeRecord<WriterRecord>);
  const reports = watchRecords(runtime, reportKey(store.name, ""), decodeRecord<HostReport>);
  const record = () => records.seen.get(key)?.record ?? initialRecord;
  const commands = openCommands(store, options.commands, clock, record);
  const checks = startChecks(runtime, { store, record, commands, reports, state });
  const evidence = () => evidenceOf(options, store, record(), reports);

  runtime.listeners.add((stored) => {
    if (stored.key !== key) return;
    const writer = writerOf(record());
    if (!isSameJson(writer, state().externalWriters?.[store.name]))
      options.dispatch({ kind: "external-writer", dataStore: store.name, writer });
    if (!record().change) for (const check of checks) check.wake();
  });

  startController<Facts, WriterRecord | RequestRecord, Effect, Result>(runtime, {
    name: `the external data store ${store.name}`,
    everyMs: () => (record().change?.problem === "" || record().incident ? changingEveryMs : idleEveryMs),
    write: (at, expect, next) =>
      "writer" in next
        ? records.write(at, expect, next)
        : writeUntilKnown(
            runtime,
            at,
            expect,
            JSON.stringify(next),
            clock.timeout(storeTimeoutMs, runtime.signal),
          ),
    *observe(tasks) {
      const ageMs = clock.now() - (records.seen.get(key)?.seenAt ?? 0);
      if (state().storeLoaded) yield { ...factsOf(options, evidence()), wall: clock.wall(), ageMs, tasks };
    },
    decide(facts) {
      const { record: next, outcome, ...rest } = nextStep(facts);
      if (next)
        return { ...rest, write: { key, expect: records.seen.get(key)?.revision ?? 0, record: next } };
      const request = outcome && state().requests[outcome.id];
      if (!request) return rest;
      // A running change has a detail only while a problem holds it up.
      const isWaiting = (outcome.status === "running" && outcome.detail !== "") || undefined;
      const copy = { ...request.record, ...outcome, isWaiting };
      return {
        ...rest,
        write: { key: recordKeys.request(outcome.id), expect: request.revision, record: copy },
      };
    },
    async perform(effect, signal, report) {
      // An agent that was paused or cut off must not act on an outdated record.
      const confirm = async () => {
        await records.refresh(clock.timeout(storeTimeoutMs, signal));
        if (!isCurrent(record(), effect)) throw new Error("another agent has continued");
      };
      const change: Commands["change"] = async (action, region) => {
        await confirm().catch(async (error: unknown) => {
          await sleep(clock, idleEveryMs, signal);
          throw error;
        });
        const problem = await commands.change(action, region, signal);
        runtime.log(
          problem ? "warning" : "info",
          problem || `the ${action} command succeeded for ${region}`,
          { dataStore: store.name },
        );
        return problem;
      };
      report(await perform({ ports: runtime, store, commands: { ...commands, change }, signal }, effect));
    },
  });
  return evidence;
}

interface CheckOptions extends Pick<Options, "state"> {
  readonly store: ExternalStore;
  readonly commands: Commands;
  readonly reports: Records<HostReport>;
  record(): WriterRecord;
}

/**
 * Runs `status` for every member, and stores this host's report when it changes. Each has a loop of its own, so that
 * neither a member that hangs nor a slow control store delays the next sample of the primary.
 */
function startChecks({ clock, signal, every }: Runtime, options: CheckOptions): readonly Loop[] {
  const { store, commands, reports, state } = options;
  const key = reportKey(store.name, state().self);
  let watch: Watch | null = null;
  const reporting = every(`reporting on ${store.name}`, store.checkEveryMs, async () => {
    const report = watch?.report;
    if (report && store.members.every(({ region }) => report.members[region]))
      await reports.update(key, (stored) => (isSameJson(stored, report) ? "unchanged" : report));
  });
  return store.members.map(({ region }) =>
    every(`checking ${store.name} in ${region}`, store.checkEveryMs, async () => {
      if (!state().storeLoaded) return;
      const [record, startedAt, wall, refusal] = [
        options.record(),
        clock.now(),
        clock.wall(),
        commands.refusal(),
      ];
      const status = await commands.status(region, signal);
      if (record.epoch !== options.record().epoch) return;
      watch = afterCheck(
        watch,
        { store, record },
        { region, status, refusal, startedAt, wall, endedAt: clock.now() },
      );
      reporting.wake();
    }),
  );
}

function liveHosts({ state, isAgentAlive }: Options) {
  return hostsOf(state().topology).filter(({ name }) => isAgentAlive(state(), name));
}

function evidenceOf(
  options: Options,
  store: ExternalStore,
  record: WriterRecord,
  reports: Records<HostReport>,
): Evidence {
  const { topology, agents } = options.state();
  return {
    store,
    record,
    mode: topology.mode,
    reports: liveHosts(options).flatMap(({ name: host, region }) => {
      const report = reports.seen.get(reportKey(store.name, host))?.record;
      return report?.epoch === record.epoch ? { ...report, host, region } : [];
    }),
    able: liveHosts(options).flatMap(({ name }) =>
      reports.seen.get(reportKey(store.name, name))?.record.refusal === "" ? name : [],
    ),
    voters: vantageGroupsOf(topology)
      .map((hosts) => hosts.filter((host) => !agents[host]?.record.isExcluded))
      .filter((hosts) => hosts.length > 0),
    groupRegions: groupRegionsOf(options.state(), store.name, record.writer ?? undefined),
    drained: drainsOf(options.state()).flatMap(({ region, service }) => (service === null ? region : [])),
  };
}

function factsOf(options: Options, evidence: Evidence): Omit<Facts, "wall" | "ageMs" | "tasks"> {
  const { self, routing, agents, requests } = options.state();
  const { store, able } = evidence;
  const table = routing.signed?.table;
  const live = liveHosts(options).map(({ name }) => name);
  return {
    ...evidence,
    self,
    coordinator: able[0] ?? live[0],
    route: table?.stores[store.name],
    isApplied: live.every((host) => (table?.generation ?? 0) <= (agents[host]?.record.applied ?? 0)),
    requests: Object.values(requests)
      .map(({ record }) => record)
      .filter(
        ({ dataStore, status, kind }) =>
          dataStore === store.name && kind !== "unknown" && (status === "pending" || status === "running"),
      ),
  };
}
