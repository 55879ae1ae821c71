/**
 * The phases of a change of writer.
 *
 * EXTERNAL-3. A member is promoted only after the fence of the last one that may take writes has succeeded, or an operator has
 *     confirmed that it is off. A promotion that has begun may have succeeded, so it is never rolled back without a fence.
 * EXTERNAL-4. A planned change promotes only a replica that has reached the fenced primary's position. Otherwise it rolls back.
 * EXTERNAL-10. A fence that has failed may still take effect, as at the next restart. If its member stays the writer, `promote`
 *     undoes it. Clients do not wait for that, because what made the fence fail may make this command fail or hang too.
 */
import { externalMemberName } from "../../../core/model/database/external.ts";
import type { Observation } from "../../../core/model/database/observation.ts";
import type { HostName, RegionName } from "../../../core/model/id.ts";
import type { WallMs } from "../../../core/model/time.ts";
import { emptyTimeline, type IncidentRecord } from "../../../core/review/incident.ts";
import type { Change, Outcome, Phase, Repair, WriterRecord } from "./record.ts";
import { firstRunner } from "./runners.ts";
import { type Evidence, failoverOf, primariesOf, successorsOf } from "./verdict.ts";

export interface Context extends Evidence {
  readonly self: HostName;
  readonly wall: WallMs;
}

export interface Result {
  /**
   * `unproven`: the old primary's position is unreadable. `returned`: it is the primary again, and was not fenced.
   * `adopted`: the target is a primary already.
   */
  readonly kind: "done" | "failed" | "unproven" | "returned" | "adopted";
  readonly because: string;
  /** The status of a failover's target and of the other replicas, read after the fence. */
  readonly survivors?: Readonly<Record<RegionName, Observation>>;
}

const outcomesMax = 20;

export function withOutcomes(
  record: WriterRecord,
  ids: readonly string[],
  status: Outcome["status"],
  detail: string,
): WriterRecord {
  const outcomes = [...record.outcomes, ...ids.map((id) => ({ id, status, detail }))];
  return { ...record, outcomes: outcomes.slice(-outcomesMax) };
}

/** Replaces a change that is stuck, if there is one. */
export function begin(
  context: Context,
  change: Pick<Change, "kind" | "from" | "to" | "phase" | "because" | "requests"> & Partial<Change>,
): WriterRecord {
  const { record, wall } = context;
  const by = firstRunner(context, [change.from, change.to]);
  const { requests = [], problem = "", attempt = 0 } = record.change ?? {};
  const at = Math.round(wall - (change.impactAt ?? wall));
  const steps = [{ at, name: "claim", outcome: "succeeded", because: change.because }] as const;
  return {
    ...withOutcomes(record, requests, "failed", problem),
    change: { by, attempt: attempt + 1, problem: "", impactAt: wall, steps, ...change },
  };
}

export function afterPhase(
  context: Context,
  before: Change,
  { kind, because, survivors }: Result,
): WriterRecord {
  const { record, able, self, wall } = context;
  const outcome =
    kind === "done" ? "succeeded" : kind === "unproven" || kind === "adopted" ? "unknown" : "failed";
  const step = {
    at: Math.max(0, Math.round(wall - before.impactAt)),
    name: before.phase,
    outcome,
    because,
  } as const;
  const isRepeated = before.problem !== "" && kind !== "done";
  const change = {
    ...before,
    attempt: before.attempt + 1,
    steps: isRepeated ? before.steps : [...before.steps, step],
  };
  const enter = (phase: Phase, more: Partial<Change> = {}) => ({
    ...record,
    change: { ...change, phase, problem: "", ...more },
  });
  const rollBack = () =>
    primariesOf(context).join() === change.to && kind !== "returned"
      ? retry()
      : enter("promote", { to: change.from, rolledBackBecause: because });
  // The next host may have the network path or the credentials that this one lacks.
  const by = able[(able.indexOf(self) + 1) % able.length] ?? self;
  const retry = (problem = because) => ({ ...record, change: { ...change, problem, by } });
  switch (change.phase) {
    case "drain":
      return enter("fence");
    case "fence":
      if (kind === "done")
        return change.isRedirected
          ? enter("promote")
          : enter("catch-up", { to: targetAfterFence(context, change) });
      return change.isRedirected || (change.kind === "failover" && kind !== "returned")
        ? retry()
        : rollBack();
    case "catch-up": {
      if (kind === "done") return enter("promote", { isCaughtUp: true });
      if (kind === "returned") return rollBack();
      // EXTERNAL-9. The fence may have taken long, so the choice is made again.
      const isOpen = survivors && survivors[change.to]?.role !== "primary";
      const [best] = isOpen ? successorsOf(context, survivors) : [];
      if (change.acceptsLoss || kind === "adopted")
        return enter("promote", { to: best?.region ?? change.to });
      if (kind === "failed" || change.kind !== "failover") return rollBack();
      if (change.mayBeCutOff && hasFailedFence(change) && !change.isConfirmedOff)
        return retry(`${change.from} was fenced late, and may have taken writes while it was cut off`);
      const risk = isOpen ? (best?.risk ?? "no replica is ready") : "";
      return risk ? retry(risk) : enter("promote", { to: best?.region ?? change.to });
    }
    case "promote":
      return kind === "done" ? finish(context, change) : retry();
    default:
      return change.phase satisfies never;
  }
}

const hasFailedFence = ({ steps }: Change) =>
  steps.some(({ name, outcome }) => name === "fence" && outcome === "failed");

/** A fence may take long, and the chosen replica may have failed meanwhile. */
function targetAfterFence(context: Context, { kind, to, acceptsLoss }: Change): RegionName {
  const failover = failoverOf(context);
  return kind !== "failover" || failover.needs === "repair" || (failover.needs === "loss" && !acceptsLoss)
    ? to
    : failover.to;
}

/** A rollback also begins an epoch, so that earlier votes and approvals expire. */
function finish(context: Context, change: Change): WriterRecord {
  const { store, record } = context;
  const { from, to, rolledBackBecause, requests } = change;
  const [epoch, hasMoved] = [record.epoch + 1, to !== record.writer];
  const stale = store.members.flatMap(({ region }): [string, Repair][] => {
    if (region === to || !(hasMoved || region === from || record.stale[region])) return [];
    const needs = (region === from && change.isConfirmedOff) || change.isRedirected ? "fence" : "rejoin";
    return [[region, record.stale[region] ?? { needs, problem: "" }]];
  });
  return {
    ...(rolledBackBecause
      ? withOutcomes(record, requests, "failed", `${rolledBackBecause}; ${to} stays the primary`)
      : withOutcomes(record, requests, "succeeded", `${to} is the primary of epoch ${epoch}`)),
    epoch,
    writer: to,
    isFailover: hasMoved && change.kind === "failover",
    mayHaveLostWrites: hasMoved && !change.isCaughtUp,
    change: null,
    stale: Object.fromEntries(stale),
    // EXTERNAL-10
    failedFence: rolledBackBecause && hasFailedFence(change) ? { epoch, problem: "" } : null,
    incident: hasMoved ? incidentOf(context, change) : record.incident,
  };
}

function incidentOf({ store, record, self }: Context, change: Change): IncidentRecord {
  const {
    kind,
    steps,
    impactAt,
    because,
    requests: [request],
  } = change;
  const timeOf = (name: string) => steps.findLast((step) => step.name === name)?.at ?? null;
  return {
    schema: 1,
    id: `${store.name}-${record.epoch + 1}`,
    kind,
    dataStore: store.name,
    epochBefore: record.epoch,
    epoch: record.epoch + 1,
    from: externalMemberName(store.name, record.writer ?? change.from),
    to: externalMemberName(store.name, change.to),
    writtenBy: self,
    impactAt,
    chronicle: {
      ...emptyTimeline,
      t1Detected: Math.min(store.downAfterMs, timeOf("claim") ?? 0),
      t2Acknowledged: kind === "failover" && request ? timeOf("claim") : null,
      t3Decided: timeOf("claim"),
      t4Fenced: timeOf("fence"),
      t5Writable: timeOf("promote"),
    },
    because,
    steps,
    status: "declared",
    redundancy: 0,
    ...(request && { request, ...(kind === "failover" && { isApproved: true }) }),
  };
}
