/**
 * Applies the topology from `holdfast apply` and advances the rollout. The rules are in
 * `features/rollout/decisions/progress.ts`.
 */

import { automaticRequester } from "../../core/machine/failback.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { ObservedRecord } from "../../core/model/decision.ts";
import type { HostName, Revision } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type {
  ActiveTopologyView,
  RolloutRecord,
  RolloutView,
  TopologyBody,
  TopologyView,
  UnmetRequirements,
} from "../../core/model/rollout.ts";
import type { RequestBody } from "../../core/model/status.ts";
import { defaultsOf } from "../../core/model/stored/defaults.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import type { RecordSigner } from "../../ports/secrets.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { startController } from "../../runtime/controller.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { failureOf, storeTimeoutMs } from "../../runtime/writes.ts";
import { type StrandedPrimary, strandedPrimary, whyBusy, whyNotAdopted } from "./decisions/order.ts";
import { fieldsOutsideDigest, variantOf } from "./decisions/outside-digest.ts";
import {
  type ControllerFacts,
  decideRollout,
  problemsOf,
  type RolloutWatch,
  targetTopologyFor,
  watchedIn,
  watchRollout,
} from "./decisions/progress.ts";
import { type ActiveTopology, createTopologyReader, decodeRollout } from "./record.ts";
import { agentsOf, beginRollout, respondToRollout } from "./requests.ts";

export interface RolloutOptions {
  readonly region: HostName;
  readonly state: () => AgentState;
  readonly inForce: () => ActiveTopology;
  readonly seal: RecordSigner;
  /**
   * Compiles a text as if it were this host's file. Returns an error message if it is invalid, and rejects on
   * a transient failure.
   */
  readonly compile: (text: string) => Promise<Topology | string>;
  /** Switches to another topology. Rejects if the agent keeps the previous one. */
  readonly change: (next: ActiveTopology) => Promise<void>;
  /** Saves the running topology for the next start. */
  readonly keep: () => void;
  /**
   * Checks the control store of `next` from this host. Returns an error message, or null if it is
   * usable.
   */
  readonly whyNoStore: (next: Topology) => Promise<string | null>;
  /**
   * Describes the running plan steps, whose outcome a switch would lose. Returns an empty string if there are
   * none.
   */
  readonly runningSteps?: () => string;
  /** Requests the switchover that must precede an automatic rollback (ROLLOUT-5). */
  readonly submit?: (id: string, body: RequestBody, signal: AbortSignal) => Promise<unknown>;
  readonly healthProblems?: () => ReadonlyMap<string, string>;
  /** Returns the requirements that this host does not meet for its members in `next`. */
  readonly lacks: (next: Topology) => Promise<UnmetRequirements>;
  /** Called when a topology is active in all regions, at least once for the latest one. */
  readonly settled: (before: Topology, now: Topology) => void;
}

export type TopologyOutcome = { readonly kind: "answered"; readonly view: TopologyView } | Refused;

export interface Rollout {
  onRecord(record: StoredRecord): void;
  view(): TopologyView;
  inForce(): ActiveTopologyView;
  change(body: TopologyBody, signal: AbortSignal, admit?: AdmitRollout): Promise<TopologyOutcome>;
}

/** Calls `start`, unless another operation is in the way. */
type AdmitRollout = (
  record: RolloutRecord,
  start: () => Promise<TopologyOutcome>,
  signal: AbortSignal,
) => Promise<TopologyOutcome>;

const key = recordKeys.topology;
/** A change of primary that takes longer is considered stuck. */
const busyMaxMs = 15_000;
/** A failed switch may have paused the agent, which must renew its lease before the next attempt. */
const retryAfterMs = 5000;

export function startRollout(runtime: Runtime, options: RolloutOptions): Rollout {
  const { region } = options;
  const { clock, log } = runtime;
  let watch: RolloutWatch | null = null;
  let watched: { readonly digest: string; readonly names: ReadonlySet<string> } | null = null;
  let savedRevision: Revision = 0;
  let busySince: InstantMs | null = null;
  let failure: { readonly digest: string; readonly at: InstantMs } | undefined;
  let problem = "";
  const { compile, open } = createTopologyReader(options);

  const records = watchRecords<RolloutRecord>(runtime, key, (text, before) => {
    const record = decodeRollout(text);
    if (record === null)
      log("alarm", `ignored an invalid record in the control store: ${key} does not match its schema`);
    else if (record.ended !== null && before?.ended === null)
      log(
        record.ended.how === "kept" ? "info" : "warning",
        `topology ${record.next.number} of ${record.by} ${record.ended.how === "kept" ? "is in force" : "was rolled back"}: ${record.ended.because}`,
      );
    return record ?? undefined;
  });
  const current = () => records.seen.get(key)?.record;

  const setProblem = (now: string): null => {
    if (now !== "" && now !== problem)
      log("warning", `this agent keeps running its current topology: ${now}`);
    problem = now;
    return null;
  };

  /** Returns the topology that this agent should switch to now, or null. */
  const adoptable = async ({ record, revision }: ObservedRecord<RolloutRecord>) => {
    const { topology, overrides } = options.inForce();
    const wanted = targetTopologyFor(record, region, {
      digest: topology.digest,
      ...fieldsOutsideDigest(topology),
      overrides,
    });
    if (wanted === null) {
      // This host's file may be the topology that was rolled back. The next start must not treat it as a
      // local edit.
      if (record.ended !== null && overrides === null && savedRevision !== revision) options.keep();
      // A file that was changed on this host says nothing of the other regions.
      if (
        record.ended?.how === "kept" &&
        record.next.digest === topology.digest &&
        savedRevision !== revision
      ) {
        const before = await open(record.before);
        if (typeof before !== "string") options.settled(before.topology, topology);
      }
      savedRevision = revision;
      return setProblem("");
    }
    if (failure?.digest === wanted.digest && clock.now() - failure.at < retryAfterMs) return null;
    const next = await open(wanted);
    const [state, now, steps] = [options.state(), clock.now(), options.runningSteps?.() ?? ""];
    const busy = whyBusy(state) || (steps && `this agent is running a step of a plan: ${steps}`);
    busySince = busy === "" ? null : (busySince ?? now);
    // The topology that was rolled back may be the reason why the agent is busy.
    const isUrgent = wanted === record.before && now - (busySince ?? now) >= busyMaxMs;
    const facts = { number: wanted.number, now, busy: isUrgent ? "" : busy };
    const because = whyNotAdopted(state, record, typeof next === "string" ? next : next.topology, facts);
    return because === "" && typeof next !== "string" ? next : setProblem(because);
  };

  const watchedBefore = async ({ before }: RolloutRecord): Promise<ReadonlySet<string>> => {
    if (watched?.digest === before.digest) return watched.names;
    const opened = await open(before);
    watched = {
      digest: before.digest,
      names: typeof opened === "string" ? new Set() : watchedIn(opened.topology),
    };
    return watched.names;
  };

  const nextStep = async (record: RolloutRecord) => {
    if (record.ended !== null || !options.state().storeLoaded) return null;
    const watchedNames = await watchedBefore(record);
    const agents = agentsOf(options.state(), clock.now());
    const problems = problemsOf(agents, record, watchedNames, record.next);
    // Only agents with the new topology probe the new endpoints, and they discard the results on rollback.
    for (const target of Object.keys(problems)) {
      const detail = options.healthProblems?.().get(target);
      if (detail !== undefined && watch?.problems[target] === undefined && !record.known.includes(target))
        log("warning", `${problems[target]}: ${detail}`);
    }
    const step = watchRollout(watch, record, {
      now: clock.now(),
      wall: clock.wall(),
      problems,
      agents,
      because: record.regions[record.reached - 1] === region ? problem : "",
    });
    watch = step.watch;
    const stranded = step.write?.ended?.how === "taken-back" ? await strandedBy(record) : undefined;
    if (!stranded) return step.write;
    await handOver(record, stranded);
    return null;
  };

  /** ROLLOUT-5 */
  const strandedBy = async ({ before }: RolloutRecord) => {
    const opened = await open(before);
    return typeof opened === "string" ? undefined : strandedPrimary(options.state(), opened.topology);
  };

  let handedOverAt = Number.NEGATIVE_INFINITY;
  const handOver = async (
    { next }: RolloutRecord,
    { member, dataStore, epoch, targets }: StrandedPrimary,
  ) => {
    if (options.state().dataStores[dataStore]?.member !== member || clock.now() < handedOverAt + retryAfterMs)
      return;
    handedOverAt = clock.now();
    const [target] = targets;
    const why = `the rollback of topology ${next.number} removes ${member}`;
    if (!target) return log("warning", `${why}, and waits for another member that can become primary`);
    const to = { toRegion: target.region, toMember: target.name };
    const body = {
      kind: "switchover",
      dataStore,
      ...to,
      ifEpoch: epoch,
      by: automaticRequester,
      why,
    } as const;
    const id = `rollback-${dataStore}-${Math.round(clock.wall())}`;
    await options.submit?.(id, body, clock.timeout(storeTimeoutMs, runtime.signal));
  };

  startController<ControllerFacts<ActiveTopology>, RolloutRecord, ActiveTopology, never>(runtime, {
    name: "the rollout of a topology",
    everyMs: 500,
    write: records.write,
    decide: decideRollout,
    async *observe(tasks) {
      const [seen, task] = [records.seen.get(key), tasks.get(key)];
      // While the agent is being replaced, its view of the others is not updated.
      if (!seen || task?.isRunning) return;
      const step = await nextStep(seen.record);
      const next = step || task ? null : await adoptable(seen);
      // The record may have changed meanwhile.
      if (seen === records.seen.get(key)) yield { revision: seen.revision, step, next, task };
    },
    async perform(next) {
      try {
        await options.change(next);
        setProblem("");
      } catch (error) {
        failure = { digest: next.topology.digest, at: clock.now() };
        setProblem(`the agent cannot switch to topology ${next.number}: ${(error as Error).message}`);
      }
    },
  });

  const viewRollout = ({ next, before: _before, schema: _schema, ...rest }: RolloutRecord): RolloutView => ({
    ...rest,
    number: next.number,
    digest: next.digest,
    variant: variantOf(next),
    problem,
  });

  const view = (): TopologyView => {
    const [{ topology, text, number }, record] = [options.inForce(), current()];
    return {
      region,
      digest: topology.digest,
      source: number > 0 ? "applied" : "file",
      number,
      text,
      ...defaultsOf(topology),
      rollout: record ? viewRollout(record) : null,
    };
  };

  const inForce = (): ActiveTopologyView => {
    const { topology, number } = options.inForce();
    const { agents, timing } = options.state();
    const others = votersOf(topology).filter((name) => {
      const seen = agents[name];
      const isAlive = seen !== undefined && clock.now() - seen.seenAt <= timing.silentMs;
      return isAlive && name !== region && seen.record.topology !== topology.digest;
    });
    const record = current();
    return {
      source: number > 0 ? "applied" : "file",
      number,
      others,
      ...(record?.ended === null && { onItsWay: describeProgress(record) }),
    };
  };

  /**
   * Omits requirements that are already unmet. The status reports those, and they must not block another
   * change.
   */
  const newUnmetRequirements = async (next: Topology): Promise<UnmetRequirements> => {
    const { refused, missing } = await options.lacks(next);
    if (refused.length + missing.length === 0) return { refused, missing };
    const now = await options.lacks(options.inForce().topology);
    return {
      refused: refused.filter((one) => !now.refused.includes(one)),
      missing: missing.filter((one) => !now.missing.includes(one)),
    };
  };

  return {
    onRecord: records.receive,
    view,
    inForce,
    async change(body, signal, admit = (_record, start) => start()) {
      if (body.act === "try") {
        const next = await compile(body.text);
        if (typeof next === "string") return refuse("HOLDFAST_REQUEST_INVALID", next);
        return { kind: "answered", view: { ...view(), lacks: await newUnmetRequirements(next) } };
      }
      const topology = body.act === "apply" ? await compile(body.text) : "";
      const found = await runtime.store
        .get(key, clock.timeout(storeTimeoutMs, signal))
        .catch((error: Error) => error);
      if (found instanceof Error)
        return refuse("HOLDFAST_REQUEST_UNAVAILABLE", `the control store does not answer: ${found.message}`);
      if (found !== null) records.receive(found);
      const next =
        body.act === "apply"
          ? beginRollout(body, topology, current(), { ...options, clock })
          : respondToRollout(body, current(), clock);
      if ("code" in next) return { kind: "refused", problem: next };
      const whyNoStore = typeof topology === "string" ? null : await options.whyNoStore(topology);
      if (whyNoStore !== null) return refuse("HOLDFAST_REQUEST_CONFLICT", whyNoStore);
      const { refused } =
        typeof topology === "string" ? { refused: [] } : await newUnmetRequirements(topology);
      if (refused.length > 0) return refuse("HOLDFAST_REQUEST_CONFLICT", refused.join("; "));
      const stranded = body.act === "take-back" ? await strandedBy(next) : undefined;
      if (stranded)
        return refuse(
          "HOLDFAST_REQUEST_CONFLICT",
          `the rollback would remove ${stranded.member}, which is or is becoming the primary of ${stranded.dataStore}: first run "holdfast switchover ${stranded.dataStore}${stranded.targets[0] ? ` --to ${stranded.targets[0].name}` : ""}"`,
        );
      const write = async (): Promise<TopologyOutcome> => {
        const outcome = await records.write(
          key,
          found?.revision ?? 0,
          next,
          clock.timeout(storeTimeoutMs, signal),
        );
        if (outcome.kind === "unknown") return refuse("HOLDFAST_REQUEST_OUTCOME_UNKNOWN", failureOf(outcome));
        if (outcome.kind === "conflict")
          return refuse("HOLDFAST_REQUEST_CONFLICT", "the rollout was changed concurrently: try again");
        return { kind: "answered", view: view() };
      };
      return await (body.act === "apply"
        ? admit(next, write, clock.timeout(2 * storeTimeoutMs, signal))
        : write());
    },
  };
}

function describeProgress({ next, by, regions, reached, isWell }: RolloutRecord): string {
  const what = `topology ${next.number} of ${by}`;
  return isWell
    ? `every region has ${what}: confirm it with "holdfast config apply --confirm", or it is rolled back`
    : `${what} is being rolled out: ${regions[reached - 1]} is applying it (${reached} of ${regions.length})`;
}
