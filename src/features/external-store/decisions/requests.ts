/** Decides what begins a change of writer: an operator's request, or the hosts' verdict. */
import type { RegionName } from "../../../core/model/id.ts";
import { forcedFailoverCommand } from "../../../core/model/pending-decision.ts";
import { describeNames } from "../../../core/model/primitives/describe.ts";
import type { RequestRecord } from "../../../core/model/record.ts";
import { begin, type Context, withOutcomes } from "./change.ts";
import { type Change, responds, type WriterRecord } from "./record.ts";
import { failoverOf, isDown, observed, primariesOf, successorsOf } from "./verdict.ts";

/** The next record, the reason for a refusal, or null to wait. */
type Answer = WriterRecord | string | null;

/** Returns null while the request has to wait. */
export function answerRequest(context: Context, request: RequestRecord): WriterRecord | null {
  const answer = decide(context, request);
  return typeof answer === "string" ? withOutcomes(context.record, [request.id], "refused", answer) : answer;
}

export function automaticFailover(context: Context): WriterRecord | null {
  const { record } = context;
  const failover = failoverOf(context);
  if (record.writer === null || !mayFailOver(record) || !isDown(context) || failover.needs !== "nothing")
    return null;
  return beginFailover(context, record.writer, failover.to, {});
}

/** The writer may also fail while a change is being rolled back. */
function mayFailOver({ change, writer }: WriterRecord): boolean {
  return change === null || (isStuckPromoting(change) && change.from === writer && change.to === writer);
}

const isStuckPromoting = ({ phase, problem }: Change) => phase === "promote" && problem !== "";

function decide(context: Context, request: RequestRecord): Answer {
  const { epoch, writer } = context.record;
  if (writer === null) return "no member is known to be the primary yet";
  if (request.ifEpoch !== 0 && request.ifEpoch !== epoch)
    return `the epoch is ${epoch} now, not ${request.ifEpoch}`;
  return request.kind === "switchover" || request.kind === "failback"
    ? plannedChange(context, writer, request, request.kind)
    : approval(context, writer, request);
}

function plannedChange(
  context: Context,
  writer: RegionName,
  request: RequestRecord,
  kind: Change["kind"],
): Answer {
  const { store, record } = context;
  const successors = successorsOf(context);
  const to = request.toRegion ?? (kind === "failback" ? store.members[0] : successors[0])?.region;
  const origin = { requests: [request.id], because: `${request.by} requested it` };
  const start = (from: RegionName, target: RegionName, phase: Change["phase"]) =>
    begin(context, { ...origin, kind, from, to: target, phase });
  if (record.change) {
    const { change } = record;
    if (to && request.toRegion && to !== change.to && change.problem !== "" && change.phase !== "fence")
      return (
        whyNoRedirection(context, change, to) ??
        begin(context, {
          ...origin,
          kind: change.kind,
          from: change.to,
          to,
          phase: "fence",
          isRedirected: true,
        })
      );
    return to === change.to || (kind === change.kind && request.toRegion === null)
      ? { ...record, change: { ...change, requests: [...change.requests, request.id] } }
      : `a ${change.kind} to ${change.to} is in progress`;
  }
  if (to === undefined) return 'no replica is ready: "holdfast status" shows why';
  const [old, target] = [observed(context, writer), observed(context, to)];
  if (!responds(old))
    return `the status of the primary in ${writer} is unknown (${old.problem}): "holdfast status" shows what a failover needs`;
  const primaries = primariesOf(context);
  // The team has moved the primary with its own tools.
  if (to !== writer && primaries.join() === to) return start(writer, to, "fence");
  const rival = primaries.find((region) => region !== writer);
  if (rival) return `${rival} reports that it is a primary: fence it first`;
  if (to === writer)
    return old.role === "primary" ? `${to} has the primary already` : start(to, to, "promote");
  const risk = successors.find(({ region }) => region === to)?.risk;
  if (risk !== "") return risk ?? `${to} has no replica that follows ${writer}`;
  if (!old.hasPosition || !target.hasPosition)
    return "the status command prints no position, so nothing would prove that the replica has every write";
  return start(writer, to, "drain");
}

function whyNoRedirection(context: Context, change: Change, to: RegionName): string | null {
  const { writer } = context.record;
  const target = observed(context, to);
  if (!responds(target)) return `the status of ${to} is unknown (${target.problem})`;
  if (to === writer || target.role === "primary") return null;
  if (change.phase !== "promote" || responds(observed(context, writer)))
    return `go back to ${writer} first, which has every write`;
  if (to === change.from) return null;
  const risk = successorsOf(context).find(({ region }) => region === to)?.risk;
  return risk === undefined
    ? `${to} has no replica that follows ${writer}`
    : (!change.acceptsLoss && risk) || null;
}

function approval(context: Context, writer: RegionName, { id, kind, confirmOff }: RequestRecord): Answer {
  const { store, record, reports } = context;
  const change = mayFailOver(record) ? null : record.change;
  const from = change?.from ?? writer;
  if (confirmOff !== undefined && confirmOff !== from)
    return `the database to fence is in ${from}, not in ${confirmOff}`;
  const consent = {
    requests: [...(change?.requests ?? []), id],
    ...(confirmOff !== undefined && { isConfirmedOff: true }),
    ...(kind === "allow-data-loss" && { acceptsLoss: true }),
  };
  if (change) {
    if (change.kind !== "failover" && change.problem === "")
      return `not needed: a ${change.kind} is in progress`;
    // A fence that hangs is not awaited. A promotion is never interrupted.
    const attempt = change.attempt + Number(change.phase === "fence" && confirmOff !== undefined);
    return { ...record, change: { ...change, ...consent, attempt } };
  }
  if (!isDown(context))
    return reports.every(({ members }) => members[writer]?.role !== "primary")
      ? null
      : `not needed: ${writer} is the primary of epoch ${record.epoch}`;
  const failover = failoverOf(context);
  if (failover.needs === "repair") return failover.because;
  if (failover.needs === "loss" && !consent.acceptsLoss)
    return `${failover.because}. To accept the loss: ${forcedFailoverCommand(store.name, record.epoch)}`;
  return beginFailover(context, writer, failover.to, consent);
}

function beginFailover(
  context: Context,
  from: RegionName,
  to: RegionName,
  consent: Partial<Change>,
): WriterRecord {
  const voters = context.reports.filter((report) => report.isDown);
  const { role, problem } = voters[0]?.members[from] ?? {};
  return begin(context, {
    kind: "failover",
    from,
    to,
    phase: "fence",
    requests: [],
    because: `${describeNames(voters.map(({ host }) => host))} found no primary in ${from} (${problem || `it reports ${role}`})`,
    impactAt: Math.min(context.wall, Math.max(...voters.map(({ failingAt }) => failingAt ?? context.wall))),
    mayBeCutOff: voters.every(({ region }) => region !== from),
    ...consent,
  });
}
