/**
 * Runs live drills in an agent: accepts requests, injects the fault in its own region, stops the drill and
 * records it (DRILL-1 to DRILL-6).
 */

import { z } from "zod";
import type { ObservedRecord } from "../../core/model/decision.ts";
import { hostLocationOf, hostOf } from "../../core/model/hosts.ts";
import { type HostName, type MemberName, type RegionName, soleHostOf } from "../../core/model/id.ts";
import { withOrder } from "../../core/model/order.ts";
import { recordKeys } from "../../core/model/record.ts";
import {
  type EdgeFault,
  edgeFaultMs,
  type FaultBody,
  type FaultOrder,
  type FaultRecord,
  type FaultResult,
  faultText,
  liveFaults,
} from "../../core/model/review/fault.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { affectedServices, refuseDrill } from "../../core/review/drill-admission.ts";
import {
  type DrillProgressFacts,
  drillOfOrder,
  nextDrillStep,
  stopped,
} from "../../core/review/drill-course.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import { BoundedSet } from "../../host/bounded.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { Database } from "../../ports/database.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Ports, Runtime } from "../../runtime/runtime.ts";
import { createDrillRecords } from "./record.ts";

export interface LiveDrills {
  /** The newest first. */
  all(): readonly FaultOrder[];
  statusFields(): Pick<StatusView, "drill">;
  start(body: FaultBody, signal: AbortSignal): Promise<FaultOutcome>;
  stop(by: string, signal: AbortSignal): Promise<FaultOutcome>;
}

export type FaultOutcome = { readonly kind: "ordered"; readonly order: FaultOrder } | Refused;

interface DrillParts extends Ports {
  readonly members: ReadonlyMap<MemberName, { readonly database: Pick<Database, "end"> }>;
  readonly planes: {
    /** Resolves to the reason why an edge refused the fault, or to an empty string. */
    inject(edges: readonly string[], fault: EdgeFault): Promise<string>;
  };
  /** Writes to the audit log. Absent if the agent has none. */
  readonly audit?: ((note: AuditNote) => Promise<void>) | undefined;
}

interface Options {
  readonly topology: Topology;
  readonly region: HostName;
  readonly boot: string;
  readonly parts: DrillParts;
  readonly incidents: () => Promise<readonly IncidentRecord[]>;
  readonly state: () => {
    readonly agents: Readonly<Record<HostName, { readonly record: { readonly boot: string } }>>;
  };
  readonly view: () => StatusView;
  /** Returns why the other regions cannot take a service's traffic, or an empty string. */
  readonly whyNoEvacuation: (service: string, region: RegionName) => string;
}

const drillsEveryMs: SpanMs = 500;

/** Preserves fields added by later versions. */
const faultOrder = z.looseObject({
  id: z.string(),
  number: z.number(),
  region: z.string(),
  hostName: z.string().optional(),
  boot: z.string(),
  by: z.string(),
  why: z.string(),
  at: z.number(),
  forMs: z.number(),
  injectedAt: z.number().nullable(),
  fault: z.looseObject({ kind: z.string() }),
  ended: z.looseObject({ at: z.number(), because: z.string() }).nullable(),
  result: z.looseObject({ outcome: z.string(), because: z.string() }).nullable(),
});
const faultRecord = z.looseObject({ schema: z.literal(1), order: faultOrder, before: z.array(faultOrder) });

/** The record is null if it cannot be read. ORDER-2 counts from `seenAt`. */
type Observed = ObservedRecord<FaultRecord | null> | undefined;

export function createLiveDrills(runtime: Runtime, options: Options): LiveDrills {
  const { topology, region, boot, parts, view } = options;
  const { clock, log } = parts;
  const ownEdges = topology.edges.filter((edge) => hostOf(edge) === region);
  const edges = ownEdges.map(({ name }) => name);
  const records = watchRecords(runtime, recordKeys.fault, (text) => readAs<FaultRecord>(faultRecord, text));
  const known = () => records.seen.get(recordKeys.fault);
  /** The order whose fault this agent has injected, until it has removed it. */
  let injected: FaultOrder | null = null;
  /** The verdict stays while the control store does not accept it, so that a stopped fault never resumes. */
  let verdict: { readonly id: string; readonly result: FaultResult } | null = null;
  const recorded = new BoundedSet<string>(100);

  const all = (record = known()?.record) => (record ? [record.order, ...record.before] : []);
  const running = () => all().find(({ ended }, index) => index === 0 && ended === null);

  /** ORDER-1 */
  const write = async (observed: Observed, record: FaultRecord, signal?: AbortSignal) =>
    (await records.write(recordKeys.fault, observed?.revision ?? 0, record, signal)).kind;
  const change = async (observed: Observed, fields: Partial<FaultOrder>, signal?: AbortSignal) =>
    observed?.record
      ? write(observed, { ...observed.record, order: { ...observed.record.order, ...fields } }, signal)
      : "conflict";
  const finish = (observed: Observed, result: FaultResult, signal?: AbortSignal) =>
    change(observed, { result, ended: { at: clock.wall(), because: result.because } }, signal);

  const note = (act: string, order: FaultOrder, why: string) => {
    log("warning", `drill: ${act}`, { fault: faultText(order), by: order.by, why });
    // The audit must not delay the fault or its removal.
    void parts
      .audit?.({
        who: `agent ${region}`,
        how: "rule",
        act,
        on: order.region,
        outcome: "done",
        why,
        epoch: 0,
        evidence: { drill: order.id, orderedBy: order.by },
      })
      .catch(() => undefined);
  };

  /** Resolves with an error message, or an empty string if every edge accepted the fault. */
  const sendToEdges = async ({ fault }: FaultOrder, forMs: SpanMs): Promise<string> => {
    if (fault.kind === "primary-crash") return "";
    const { kind, ...rest } = fault;
    return await parts.planes.inject(edges, { ...rest, fails: kind === "region-errors", forMs });
  };

  /** The host of the primary, or that of the region's first edge for HTTP. The region's other hosts `join` it. */
  const injectorOf = ({ fault, region: where }: FaultBody) => {
    const place =
      fault.kind === "primary-crash"
        ? view().dataStores.find(({ name }) => name === fault.dataStore)?.primary
        : topology.edges.find((edge) => edge.region === where && (edge.http || edge.tls));
    const host = place?.hostName ?? soleHostOf(where);
    return {
      ...hostLocationOf({ region: where, hostName: host }),
      boot: options.state().agents[host]?.record.boot ?? "",
    };
  };

  const remove = async () => {
    const order = injected;
    injected = null;
    // An edge that misses this removes the fault after `edgeFaultMs`.
    if (order) await sendToEdges(order, 0);
  };

  const inject = async (observed: Observed, order: FaultOrder) => {
    // DRILL-4: recorded first, so that a crash of this agent cannot cause a second kill.
    if ((await change(observed, { injectedAt: clock.wall() })) !== "succeeded") return;
    const { fault } = order;
    // The write may have taken seconds.
    const refusal = refuseDrill(order, { topology, view: view() });
    if (refusal) {
      verdict = { id: order.id, result: stopped("not-injected", "unproven", refusal.because) };
      return;
    }
    injected = order;
    note(`inject ${fault.kind}`, order, order.why);
    if (fault.kind !== "primary-crash") return await renew(order);
    const { primary } = view().dataStores.find(({ name }) => name === fault.dataStore) ?? {};
    await parts.members.get(primary?.member ?? "")?.database.end(clock.timeout(5000));
  };

  const renew = async (order: FaultOrder) => {
    const because = await sendToEdges(order, edgeFaultMs);
    if (because !== "") verdict = { id: order.id, result: stopped("interrupted", "unproven", because) };
  };

  /** DRILL-4: adds this host's edges to a request fault that another host of the region has injected. */
  const join = async (facts: DrillProgressFacts) => {
    const { order } = facts;
    if (order.injectedAt === null || order.fault.kind === "primary-crash") return;
    if (!ownEdges.some((edge) => edge.region === order.region)) return;
    // The fault ends at the injector's time limit, although this agent waits longer for the verdict.
    if (nextDrillStep({ ...facts, isInjector: true }).kind === "stop") return await remove();
    if (!injected) note(`inject ${order.fault.kind}`, order, order.why);
    injected = order;
    await renew(order);
  };

  const advance = async (observed: Observed, order: FaultOrder) => {
    const elapsedMs = clock.now() - (observed?.seenAt ?? 0);
    const isCrashed = order.fault.kind === "primary-crash" && order.injectedAt !== null;
    const incidents = isCrashed ? await options.incidents() : [];
    const hasInjected = injected?.id === order.id;
    const isInjector = hasInjected && hostOf(order) === region;
    const facts = { topology, view: view(), order, boot, isInjector, elapsedMs, incidents };
    const step =
      verdict?.id === order.id ? ({ kind: "stop", result: verdict.result } as const) : nextDrillStep(facts);
    if (step.kind === "inject") return await inject(observed, order);
    if (step.kind !== "stop") return isInjector ? await renew(order) : await join(facts);
    // An agent that has just started knows too little for its verdict to last.
    if (hasInjected) verdict = { id: order.id, result: step.result };
    await remove();
    if ((await finish(observed, step.result)) === "succeeded")
      note("stop the drill", order, step.result.because);
  };

  /** Every agent records the drill. The write is idempotent. */
  const file = async (order: FaultOrder) => {
    if (order.result === null || recorded.has(order.id)) return;
    const drill = drillOfOrder(order, order.result, version);
    if ((await createDrillRecords(parts).file(drill, order.by)) === "") recorded.add(order.id);
  };

  const reconcile = async () => {
    const [observed, order] = [known(), running()];
    if (injected && injected.id !== order?.id) await remove();
    // FORMAT-2
    if (order && liveFaults.includes(order.fault.kind)) await advance(observed, order);
    // The next drill may have started since the last round.
    if (!injected) for (const recent of all().slice(0, 2)) await file(recent);
  };

  const whyRefused = (body: FaultBody): FaultOutcome | null => {
    const conflict = (because: string) => refuse("HOLDFAST_DRILL_REFUSED", `drill refused: ${because}`);
    const other = running();
    if (other) return conflict(`another drill is running, started by ${other.by}: ${faultText(other)}`);
    const refusal = refuseDrill(body, { topology, view: view() });
    if (refusal?.code === "unknown") return refuse("HOLDFAST_REQUEST_INVALID", refusal.because);
    if (refusal) return conflict(refusal.because);
    const { fault } = body;
    const evacuationProblem =
      fault.kind === "primary-crash" ? "" : options.whyNoEvacuation(fault.service, body.region);
    return evacuationProblem === "" ? null : conflict(evacuationProblem);
  };

  /** Runs `attempt` on the current record, and again if another agent changes the record meanwhile. */
  const order = async (
    signal: AbortSignal,
    attempt: (observed: Observed) => Promise<FaultOutcome | Awaited<ReturnType<typeof write>>>,
  ): Promise<FaultOutcome> => {
    const error = await records.refresh(signal).catch((error: Error) => error);
    for (let tries = 0; !error && tries < 3; tries++) {
      const outcome = await attempt(known());
      if (typeof outcome !== "string") return outcome;
      if (outcome === "unknown")
        return refuse(
          "HOLDFAST_REQUEST_OUTCOME_UNKNOWN",
          "the control store has not confirmed the drill request, which may have been saved",
        );
      const [stored] = all();
      if (outcome === "succeeded" && stored) return { kind: "ordered", order: stored };
    }
    return refuse("HOLDFAST_REQUEST_UNAVAILABLE", "could not save the drill request to the control store");
  };

  runtime.every("the live drill", drillsEveryMs, reconcile);
  return {
    all: () => all(),
    statusFields() {
      const drill = running();
      if (!drill) return {};
      const { id, fault, by, why, at } = drill;
      return { drill: { id, fault, region: drill.region, by, why, at } };
    },
    start: (body, signal) =>
      order(signal, async (observed) => {
        const same = all().find(({ id }) => id === body.id);
        if (same) return { kind: "ordered", order: same };
        const rtos = affectedServices(body.fault, topology).map(({ objectives }) => objectives.rtoMs);
        const next: FaultOrder = {
          ...body,
          number: (observed?.record?.order.number ?? 0) + 1,
          at: clock.wall(),
          ...injectorOf(body),
          rtoMs: rtos.length === 0 ? null : Math.min(...rtos),
          injectedAt: null,
          result: null,
          ended: null,
        };
        const record = observed?.record
          ? withOrder(observed.record, next, "")
          : { schema: 1, order: next, before: [] };
        return whyRefused(body) ?? (await write(observed, record as FaultRecord, signal));
      }),
    stop: (by, signal) =>
      order(signal, async (observed) =>
        running()
          ? await finish(observed, stopped("operator", "unproven", `${by} stopped the drill`), signal)
          : refuse("HOLDFAST_DRILL_REFUSED", "no drill is running"),
      ),
  };
}
