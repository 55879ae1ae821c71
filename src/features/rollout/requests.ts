/** What people want of a rollout: the record that begins it, and the one that confirms it or takes it back. */

import { whyNotApplicable } from "../../core/config/plan.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { HostName } from "../../core/model/id.ts";
import type { RolloutRecord, TopologyBody } from "../../core/model/rollout.ts";
import type { Problem } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import type { Clock } from "../../ports/clock.ts";
import type { RecordSigner } from "../../ports/secrets.ts";
import { problem } from "../../runtime/problem.ts";
import { baseOf } from "./base.ts";
import { inOrder, leaseHoldersOf } from "./decisions/order.ts";
import { fieldsOutsideDigest } from "./decisions/outside-digest.ts";
import { type ObservedAgent, problemsOf, watchedIn } from "./decisions/progress.ts";
import { whyRequestsAreLost } from "./lost-requests.ts";
import type { ActiveTopology } from "./record.ts";
import { packTopology } from "./record.ts";

/** 1.5 kB of the record. A host that has missed more changes than this cannot tell that its file is outdated. */
const replacedMax = 100;

interface Facts {
  readonly region: HostName;
  readonly clock: Clock;
  readonly state: () => AgentState;
  readonly inForce: () => ActiveTopology;
  readonly seal: RecordSigner;
}

const conflict = (detail: string) => problem("HOLDFAST_REQUEST_CONFLICT", detail);

/** The first step of a rollout, or why there is none. */
export function beginRollout(
  body: Extract<TopologyBody, { act: "apply" }>,
  next: Topology | string,
  last: RolloutRecord | undefined,
  { region, clock, seal, ...now }: Facts,
): RolloutRecord | Problem {
  const state = now.state();
  const { topology, text, number, overrides } = now.inForce();
  if (last?.ended === null)
    return conflict(
      `topology ${last.next.number} of ${last.by} is still being rolled out; wait until that finishes, or roll it back with "holdfast config apply --take-back"`,
    );
  if (body.after !== topology.digest)
    return conflict(`the plan was made for a different topology from the one that ${region} runs`);
  if (typeof next === "string") return problem("HOLDFAST_REQUEST_INVALID", next);
  const lost = whyRequestsAreLost(topology, next);
  if (lost !== null) return conflict(lost);
  const agents = agentsOf(state, clock.now());
  const silentMs = 2 * Math.max(topology.profile.leaseMs, next.profile.leaseMs);
  const alive = votersOf(topology).filter((name) => (agents[name]?.silentForMs ?? silentMs) < silentMs);
  const holders = leaseHoldersOf(state);
  const why = whyNotApplicable(topology, next, { alive: new Set(alive), leading: new Set(holders) });
  if (why.length > 0) return conflict(why.join("; "));
  const regions = inOrder(topology, alive, holders).filter((name) => votersOf(next).includes(name));
  const nextNumber = Math.max(last?.next.number ?? 0, number, overrides ?? 0) + 1;
  return {
    schema: 1,
    next: { ...packTopology(body.text, nextNumber, next.digest, seal), ...fieldsOutsideDigest(next) },
    before: { ...packTopology(text, number, topology.digest, seal), ...fieldsOutsideDigest(topology) },
    replaced: [...(last?.replaced ?? []), baseOf(topology)].slice(-replacedMax),
    by: body.by,
    why: body.why,
    at: clock.wall(),
    regions,
    reached: 1,
    isWell: false,
    known: Object.keys(problemsOf(agents, { regions, silentMs }, watchedIn(topology), null)),
    wellForMs: Math.max(5000, 6 * topology.profile.renewMs, 6 * next.profile.renewMs),
    silentMs,
    confirmWithinMs: body.confirmWithinMs,
    confirmedBy: "",
    ended: null,
  };
}

/** The rollout as a person wants it: confirmed, or taken back. */
export function respondToRollout(
  { act, number, by, why }: Extract<TopologyBody, { number: number }>,
  last: RolloutRecord | undefined,
  clock: Clock,
): RolloutRecord | Problem {
  if (!last || last.next.number !== number || last.ended !== null)
    return conflict(
      last?.ended
        ? `topology ${last.next.number} is no longer being rolled out: ${last.ended.how === "kept" ? "it is in force" : "it was rolled back"}, because ${last.ended.because}`
        : `topology ${number} is not being rolled out`,
    );
  if (act === "confirm") return { ...last, confirmedBy: by };
  const because = `${by} rolled it back${why && `: ${why}`}`;
  return { ...last, ended: { how: "taken-back", because, at: clock.wall() } };
}

export function agentsOf({ agents }: AgentState, now: number): Readonly<Record<HostName, ObservedAgent>> {
  return Object.fromEntries(
    Object.entries(agents).map(([name, { record, seenAt }]) => [name, { record, silentForMs: now - seenAt }]),
  );
}
