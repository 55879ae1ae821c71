/**
 * Rolls a new topology out to one region at a time, or rolls it back.
 *
 * - ROLLOUT-1. One region applies it first. The next follows only when no reporting agent has a new problem,
 *   for `wellForMs` after that region runs it.
 * - ROLLOUT-2. It is rolled back everywhere if a new problem lasts for `wellForMs`, if a region does not
 *   apply it, or if it is not confirmed in time.
 * - ROLLOUT-3. Every agent can write the next step by compare-and-swap, so the rollout finishes even if the
 *   command or an agent dies. Each agent times a step with its own monotonic clock, from when it first saw
 *   it.
 * - ROLLOUT-4. During a rollout and after a rollback, regions that were not reached keep their topology. A
 *   file that was edited on a host after the last rollout applies there until the next rollout reaches it.
 * - ROLLOUT-5. A rollback never removes a primary. An operator's is refused, and an automatic one switches over first.
 */

import type { Decision, Task } from "../../../core/model/decision.ts";
import type { HostName, Revision } from "../../../core/model/id.ts";
import type { AgentRecord } from "../../../core/model/record.ts";
import { recordKeys } from "../../../core/model/record.ts";
import type { RolloutEnd, RolloutRecord, StoredTopology } from "../../../core/model/rollout.ts";
import type { InstantMs, SpanMs, WallMs } from "../../../core/model/time.ts";
import { membersAndWalCopy, type Topology } from "../../../core/model/topology.ts";
import { firstVersion, version } from "../../../core/model/version.ts";

export interface ControllerFacts<Next> {
  readonly revision: Revision;
  /** From `watchRollout`. */
  readonly step: RolloutRecord | null;
  /** The topology that this agent may switch to now. */
  readonly next: Next | null;
  /** The last switch, which has finished. */
  readonly task: Task<Next, never> | undefined;
}

/** The step comes first: a switch that takes long to fail must not keep this agent from saying why the last one failed. */
export function decideRollout<Next>({
  revision,
  step,
  next,
  task,
}: ControllerFacts<Next>): Decision<RolloutRecord, Next> {
  const key = recordKeys.topology;
  if (step) return { write: { key, expect: revision, record: step } };
  if (task) return { stop: key };
  return next ? { start: { id: key, effect: next } } : {};
}

/** What an agent runs. */
export interface RunningTopology {
  readonly digest: string;
  readonly profile: string;
  readonly adaptiveHolds?: string;
  readonly defaults?: string | undefined;
  /**
   * Set if the host's file was edited by hand: the number of the last rollout, which the file overrides
   * (ROLLOUT-4).
   */
  readonly overrides: number | null;
}

/** ROLLOUT-4. Returns the topology that the agent of `region` must switch to, or null. */
export function targetTopologyFor(
  { next, before, regions, reached, ended }: RolloutRecord,
  host: HostName,
  running: RunningTopology,
): StoredTopology | null {
  if (ended?.how === "unknown") return null;
  const isReached = ended === null ? regions.slice(0, reached).includes(host) : ended.how === "kept";
  const wanted = isReached ? next : before;
  const runs = ({
    digest,
    profile = running.profile,
    adaptiveHolds = running.adaptiveHolds,
    defaults,
  }: StoredTopology) =>
    digest === running.digest &&
    profile === running.profile &&
    adaptiveHolds === running.adaptiveHolds &&
    defaults === running.defaults;
  if (runs(wanted)) return null;
  const runsNext = runs(next);
  if (running.overrides !== null && wanted.number <= running.overrides && !runsNext) return null;
  return isReached || runsNext || 0 < before.number ? wanted : null;
}

/** Descriptions of problems, by subject. */
export type Problems = Readonly<Record<string, string>>;

/** An agent's last record, as seen by another agent. */
export interface ObservedAgent {
  readonly record: AgentRecord;
  readonly silentForMs: SpanMs;
}

/**
 * Returns the targets (`service/region`) and replicas to monitor for regressions. Pass the previous topology,
 * because a new service may not be running yet.
 */
export function watchedIn({ services, dataStores }: Topology): ReadonlySet<string> {
  return new Set([
    ...services.flatMap(({ name, endpoints }) => endpoints.map(({ region }) => `${name}/${region}`)),
    ...dataStores.flatMap((store) => membersAndWalCopy(store).map(({ name }) => name)),
  ]);
}

/**
 * Finds problems in `regions`, for the `watched` targets and members. If `next` is given, only agents that
 * run it report on endpoints, because the others still probe the previous ones.
 */
export function problemsOf(
  agents: Readonly<Record<HostName, ObservedAgent>>,
  { regions, silentMs }: Pick<RolloutRecord, "regions" | "silentMs">,
  watched: ReadonlySet<string>,
  next: StoredTopology | null,
): Problems {
  const found: Record<string, string> = {};
  for (const region of regions) {
    const agent = agents[region];
    if (!agent || silentMs < agent.silentForMs) {
      found[`agent ${region}`] = `the agent of ${region} is silent`;
      continue;
    }
    const { sees, members, topology } = agent.record;
    if (next === null || topology === next.digest)
      for (const [target, health] of Object.entries(sees)) {
        const [service, where] = target.split("/");
        if (health === "down" && watched.has(target))
          found[target] ??= `${region} gets no answer from ${service} in ${where}`;
      }
    for (const [name, { state, streaming }] of Object.entries(members)) {
      if (!watched.has(name)) continue;
      if (state === "stopped" || state === "hung") found[name] = `${name} is ${state}`;
      else if (state === "standby" && !streaming) found[name] = `${name} does not stream`;
    }
  }
  return found;
}

/** What one agent remembers of the current step (ROLLOUT-3). */
export interface RolloutWatch {
  readonly step: string;
  readonly since: InstantMs;
  /** When this step's region began to run the topology, or null if it has not. */
  readonly runsSince: InstantMs | null;
  /** The start time of each new problem. */
  readonly problems: Readonly<Record<string, InstantMs>>;
}

export interface RolloutFacts {
  readonly now: InstantMs;
  readonly wall: WallMs;
  readonly problems: Problems;
  readonly agents: Readonly<Record<HostName, ObservedAgent>>;
  /** Why this agent has not applied the topology although it is its region's turn. Otherwise empty. */
  readonly because: string;
}

/** An agent applies a topology in less than a second, unless a member is being copied or promoted. */
const applyTimeoutMs = 15_000;
/** Shorter than the timeout, so that the agent that knows the reason writes the rollback. */
const reportReasonAfterMs = 12_000;
/** Twice the slowest heartbeat, and more than a change of the topology delays one. */
const silentAfterMs = 6000;

/** Returns the next record to store as `write`, or null there to wait. */
export function watchRollout(
  before: RolloutWatch | null,
  record: RolloutRecord,
  facts: RolloutFacts,
): { readonly watch: RolloutWatch; readonly write: RolloutRecord | null } {
  const { now, wall } = facts;
  const { next, regions, reached, isWell, known, confirmedBy, confirmWithinMs, wellForMs } = record;
  const step = `${next.number}/${isWell ? "well" : reached}`;
  const same = before?.step === step ? before : { step, since: now, runsSince: null, problems: {} };
  // Problems of an earlier rollout may have been resolved since.
  const problemsSince: RolloutWatch["problems"] = before?.step.startsWith(`${next.number}/`)
    ? before.problems
    : {};
  const region = regions[reached - 1] ?? "";
  const runs = facts.agents[region]?.record.topology === next.digest;
  const watch: RolloutWatch = {
    ...same,
    runsSince: runs ? (same.runsSince ?? now) : null,
    problems: Object.fromEntries(
      Object.keys(facts.problems)
        .filter((problem) => !known.includes(problem))
        .map((problem) => [problem, problemsSince[problem] ?? now]),
    ),
  };
  const end = (how: RolloutEnd["how"], because: string) => ({
    watch,
    write: { ...record, ended: { how, because, at: wall } },
  });
  const persistent = Object.entries(watch.problems).find(([, since]) => since + wellForMs <= now);
  if (persistent) {
    const [subject] = persistent;
    const since = `since ${region} ${runs ? "applied the topology" : "was due to apply the topology"}`;
    // Only the subject of a health check, `service/region`, has a slash.
    const advice = subject.includes("/") ? "; that agent's log has the result of its health check" : "";
    return end("taken-back", `${facts.problems[subject]} ${since}${advice}`);
  }
  if (watch.runsSince === null) {
    if (facts.because !== "" && watch.since + reportReasonAfterMs <= now)
      return end("taken-back", `${region} did not apply the topology: ${facts.because}`);
    const isLate = watch.since + applyTimeoutMs <= now;
    return isLate
      ? end(
          "taken-back",
          `${region} did not apply the topology within ${applyTimeoutMs / 1000} s: ${whyLate(facts.agents[region])}`,
        )
      : { watch, write: null };
  }
  const isHealthy = Object.keys(watch.problems).length === 0;
  if (!isWell && (!isHealthy || now < watch.runsSince + wellForMs)) return { watch, write: null };
  if (reached < regions.length) return { watch, write: { ...record, reached: reached + 1 } };
  if (confirmWithinMs === 0) return end("kept", "agents, members and endpoints work as before");
  if (confirmedBy !== "")
    return end("kept", `agents, members and endpoints work as before, and ${confirmedBy} confirmed it`);
  if (!isWell) return { watch, write: { ...record, isWell: true } };
  return watch.since + confirmWithinMs <= now
    ? end("taken-back", `it was not confirmed within ${Math.round(confirmWithinMs / 1000)} s`)
    : { watch, write: null };
}

/** Infers a reason when the agent has reported none. */
function whyLate(agent: ObservedAgent | undefined): string {
  if (agent === undefined) return "its agent has never reported";
  const { record, silentForMs } = agent;
  if (silentAfterMs <= silentForMs)
    return `its agent has not reported for the last ${Math.round(silentForMs / 1000)} s`;
  const agentVersion = record.version ?? firstVersion;
  return `${agentVersion === version ? "" : `its agent has version ${agentVersion}, and others ${version}; `}see the log of its agent`;
}
