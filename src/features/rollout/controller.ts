/** Takes the topology that `holdfast apply` brings, and moves the rollout on: see `features/rollout/decisions/progress.ts`. */

import type { AgentState } from "../../core/machine/state.ts";
import type { RegionName, Revision } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type {
  HostLacks,
  InForceView,
  RolloutRecord,
  RolloutView,
  TopologyBody,
  TopologyView,
} from "../../core/model/rollout.ts";
import type { Problem } from "../../core/model/status.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Seal } from "../../ports/secrets.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";
import type { Log } from "../../runtime/log.ts";
import { problem, type RequestErrorCode } from "../../runtime/problem.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { whyAbandoned, whyBusy } from "./decisions/order.ts";
import { type RolloutWatch, troublesOf, wantedIn, watchedIn, watchRollout } from "./decisions/progress.ts";
import { createTopologyReader, type TopologyInForce } from "./reader.ts";
import { decodeRollout } from "./record.ts";
import { agentsOf, answerRollout, beginRollout } from "./requests.ts";

export interface RolloutOptions {
  readonly region: RegionName;
  readonly clock: Clock;
  readonly log: Log;
  /** Of the agent that runs now. */
  readonly store: () => Store;
  readonly state: () => AgentState;
  readonly inForce: () => TopologyInForce;
  readonly seal: Seal;
  /** Compiles a text as if it stood in the file of this host; a sentence: why it cannot be used. Rejects if another try may tell. */
  readonly compile: (text: string) => Promise<Topology | string>;
  /** Goes over to another topology. Rejects if the agent goes on with the one before. */
  readonly change: (next: TopologyInForce) => Promise<void>;
  /** Remembers what this agent runs, for its next start. */
  readonly keep: () => void;
  /** Why agents could not use the control store of `next`, as far as it can be seen from here; empty: they can. */
  readonly whyNoStore: (next: Topology) => Promise<string>;
  /** What this agent does for a plan at this moment, and could not tell the outcome of afterwards; empty: nothing. Absent: nothing ever. */
  readonly inHand?: () => string;
  readonly healthProblems?: () => ReadonlyMap<string, string>;
  /** What this host lacks for the members that `next` gives it. */
  readonly lacks: (next: Topology) => Promise<HostLacks>;
  /** A topology is in force in all regions. Called at least once for the last one. */
  readonly settled: (before: Topology, now: Topology) => void;
}

export type TopologyOutcome =
  | { readonly kind: "answered"; readonly view: TopologyView }
  | { readonly kind: "refused"; readonly problem: Problem };

export interface Rollout {
  hear(record: StoredRecord): void;
  /** Takes the topology that this region should have, and writes the next step if it is time. Never rejects. */
  look(): Promise<void>;
  view(): TopologyView;
  inForce(): InForceView;
  change(body: TopologyBody, signal: AbortSignal): Promise<TopologyOutcome>;
}

const writeTimeoutMs = 2000;
/** A change of primary is over by then, or will not end. */
const busyMaxMs = 15_000;
/** A change that failed may have stopped the agent for a moment: its lease must be renewed in between. */
const againAfterMs = 5000;

export function createRollout(options: RolloutOptions): Rollout {
  const { region, clock, log } = options;
  let heard: { readonly record: RolloutRecord; readonly revision: Revision } | null = null;
  let watch: RolloutWatch | null = null;
  let watched: { readonly digest: string; readonly names: ReadonlySet<string> } | null = null;
  let keptFor: Revision = 0;
  let busySince: InstantMs | null = null;
  let failed: { readonly digest: string; readonly at: InstantMs } | null = null;
  let trouble = "";
  let looking: Promise<void> | null = null;
  const { compile, open } = createTopologyReader(options);

  const tell = (now: string) => {
    if (now !== "" && now !== trouble) log("warning", `this agent keeps its topology: ${now}`);
    trouble = now;
  };

  const hear = ({ key, value, revision }: StoredRecord) => {
    if (key !== recordKeys.topology || revision <= (heard?.revision ?? 0)) return;
    const record = decodeRollout(value);
    if (record === null)
      return log("alarm", `ignored an invalid record in the control store: ${key} does not fit`);
    const isEnd = record.ended !== null && heard?.record.ended === null;
    heard = { record, revision };
    if (record.ended !== null && isEnd)
      log(
        record.ended.how === "kept" ? "info" : "warning",
        `topology ${record.next.number} of ${record.by} ${record.ended.how === "kept" ? "is in force" : "was taken back"}: ${record.ended.because}`,
      );
  };

  const take = async () => {
    if (heard === null) return;
    const { revision } = heard;
    const { topology, overrides } = options.inForce();
    const { digest, profile } = topology;
    const wanted = wantedIn(heard.record, region, { digest, profile: profile.name, overrides });
    if (wanted === null) {
      tell("");
      // The file of this host may be the one that was taken back: the next start must not take it for a change.
      if (heard.record.ended !== null && overrides === null && keptFor !== heard.revision) options.keep();
      const { ended, next } = heard.record;
      // A file that was changed on this host says nothing of the other regions.
      if (ended?.how === "kept" && next.digest === topology.digest && keptFor !== heard.revision) {
        const before = await open(heard.record.before);
        if (typeof before !== "string") options.settled(before.topology, topology);
      }
      keptFor = revision;
      return;
    }
    if (failed?.digest === wanted.digest && clock.now() - failed.at < againAfterMs) return;
    const next = await open(wanted);
    // Something else may be wanted by now.
    if (heard.revision !== revision) return;
    // The new agent could read nothing, and nobody would renew the lease.
    if (isStoreSilent(options.state(), clock.now())) return tell("the control store does not answer");
    const inHand = options.inHand?.() ?? "";
    const busy = whyBusy(options.state()) || (inHand && `this agent does a step of a plan: ${inHand}`);
    busySince = busy === "" ? null : (busySince ?? clock.now());
    // What was taken back may be the reason.
    const isUrgent = wanted === heard.record.before && clock.now() - (busySince ?? clock.now()) >= busyMaxMs;
    if (busy !== "" && !isUrgent) return tell(busy);
    if (typeof next === "string") return tell(next);
    if (!votersOf(next.topology).includes(region))
      return tell(`topology ${wanted.number} has no agent in ${region}`);
    // Once it has ended, the other regions no longer know this member, and another one has to lead.
    const abandoned = heard.record.ended === null ? whyAbandoned(options.state(), next.topology) : "";
    if (abandoned !== "") return tell(abandoned);
    try {
      await options.change(next);
      tell("");
    } catch (error) {
      failed = { digest: wanted.digest, at: clock.now() };
      tell(`it cannot go over to topology ${wanted.number}: ${(error as Error).message}`);
    }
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

  const goOn = async () => {
    if (heard === null || heard.record.ended !== null || !options.state().storeLoaded) return;
    const { record, revision } = heard;
    const watchedNames = await watchedBefore(record);
    const agents = agentsOf(options.state(), clock.now());
    const troubles = troublesOf(agents, record, watchedNames, record.next);
    // Only an agent with the new topology asks the new endpoints, and it forgets their answers when that is taken back.
    for (const target of Object.keys(troubles)) {
      const got = options.healthProblems?.().get(target);
      if (got !== undefined && watch?.troubles[target] === undefined && !record.known.includes(target))
        log("warning", `${troubles[target]}: ${got}`);
    }
    const step = watchRollout(watch, record, {
      now: clock.now(),
      wall: clock.wall(),
      troubles,
      agents,
      because: record.regions[record.reached - 1] === region ? trouble : "",
    });
    watch = step.watch;
    if (step.write === null) return;
    // ROLLOUT-3: a conflict means that another agent was faster.
    const value = JSON.stringify(step.write);
    const signal = clock.timeout(writeTimeoutMs);
    const outcome = await options.store().compareAndSwap(recordKeys.topology, revision, value, signal);
    if (outcome.kind === "succeeded") hear({ key: recordKeys.topology, value, revision: outcome.revision });
  };

  const viewRollout = ({ next, before: _before, schema: _schema, ...rest }: RolloutRecord): RolloutView => ({
    ...rest,
    number: next.number,
    digest: next.digest,
    problem: trouble,
  });

  const view = (): TopologyView => {
    const { topology, text, number } = options.inForce();
    return {
      region,
      digest: topology.digest,
      source: number > 0 ? "applied" : "file",
      number,
      text,
      rollout: heard && viewRollout(heard.record),
    };
  };

  const inForce = (): InForceView => {
    const { topology, number } = options.inForce();
    const { agents, timing } = options.state();
    const others = votersOf(topology).filter((name) => {
      const seen = agents[name];
      const isAlive = seen !== undefined && clock.now() - seen.seenAt <= timing.silentMs;
      return isAlive && name !== region && seen.record.topology !== topology.digest;
    });
    const record = heard?.record;
    return {
      source: number > 0 ? "applied" : "file",
      number,
      others,
      ...(record?.ended === null && { onItsWay: describeProgress(record) }),
    };
  };

  /** Without what this host lacks already: the status names that, and it must not prevent another change. */
  const lacksFor = async (next: Topology): Promise<HostLacks> => {
    const { refused, missing } = await options.lacks(next);
    if (refused.length + missing.length === 0) return { refused, missing };
    const now = await options.lacks(options.inForce().topology);
    return {
      refused: refused.filter((one) => !now.refused.includes(one)),
      missing: missing.filter((one) => !now.missing.includes(one)),
    };
  };

  const look = async () => {
    try {
      // First: a change that takes long to fail must not keep this agent from saying why the one before it failed.
      await goOn();
      await take();
    } catch (error) {
      log("warning", "the rollout of a topology could not be moved on", { error: String(error) });
    }
  };

  return {
    hear,
    look() {
      looking ??= look().finally(() => {
        looking = null;
      });
      return looking;
    },
    view,
    inForce,
    async change(body, signal) {
      const refuse = (code: RequestErrorCode, detail: string): TopologyOutcome => ({
        kind: "refused",
        problem: problem(code, detail),
      });
      if (body.act === "try") {
        const next = await compile(body.text);
        if (typeof next === "string") return refuse("HOLDFAST_REQUEST_INVALID", next);
        return { kind: "answered", view: { ...view(), lacks: await lacksFor(next) } };
      }
      const topology = body.act === "apply" ? await compile(body.text) : "";
      const inTime = () => clock.timeout(writeTimeoutMs, signal);
      const found = await options
        .store()
        .get(recordKeys.topology, inTime())
        .catch((error: Error) => error);
      if (found instanceof Error)
        return refuse("HOLDFAST_REQUEST_UNAVAILABLE", `the control store does not answer: ${found.message}`);
      if (found !== null) hear(found);
      const next =
        body.act === "apply"
          ? beginRollout(body, topology, heard?.record, options)
          : answerRollout(body, heard?.record, clock);
      if ("code" in next) return { kind: "refused", problem: next };
      const whyNoStore = typeof topology === "string" ? "" : await options.whyNoStore(topology);
      if (whyNoStore !== "") return refuse("HOLDFAST_REQUEST_CONFLICT", whyNoStore);
      const { refused } = typeof topology === "string" ? { refused: [] } : await lacksFor(topology);
      if (refused.length > 0) return refuse("HOLDFAST_REQUEST_CONFLICT", refused.join("; "));
      const value = JSON.stringify(next);
      const outcome = await writeUntilKnown(
        { clock, store: options.store() },
        recordKeys.topology,
        found?.revision ?? 0,
        value,
        // To read the topology may have taken longer.
        inTime(),
      );
      if (outcome.kind === "unknown")
        return refuse(
          "HOLDFAST_REQUEST_OUTCOME_UNKNOWN",
          `it is not known whether the control store took it: ${outcome.because}`,
        );
      if (outcome.kind === "conflict")
        return refuse("HOLDFAST_REQUEST_CONFLICT", "the rollout has changed at the same moment: try again");
      hear({ key: recordKeys.topology, value, revision: outcome.revision });
      return { kind: "answered", view: view() };
    },
  };
}

function describeProgress({ next, by, regions, reached, isWell }: RolloutRecord): string {
  const what = `topology ${next.number} of ${by}`;
  return isWell
    ? `every region has ${what}: confirm it with "holdfast apply --confirm", or it is taken back`
    : `${what} is on its way: ${regions[reached - 1]} takes it (${reached} of ${regions.length})`;
}

function isStoreSilent({ storeSeenAt, timing }: AgentState, now: InstantMs): boolean {
  return timing.storeLostMs < now - storeSeenAt;
}
