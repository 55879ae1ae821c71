/**
 * Performs a step: a Holdfast order such as an operator would give, a command that this host allows, or an
 * HTTP request.
 */

import { once } from "node:events";
import type { AgentState } from "../../core/machine/state.ts";
import { epochOf } from "../../core/machine/state.ts";
import { withoutCredentials } from "../../core/model/address.ts";
import { regionOfHost } from "../../core/model/hosts.ts";
import type { PlanStep, StepAction } from "../../core/model/plan.ts";
import type { Run } from "../../core/model/run.ts";
import type { DrainBody, LevelBody, RequestBody, StatusView } from "../../core/model/status.ts";
import { type DrainRecord, describeHolds, holdsOf } from "../../core/model/traffic/drain.ts";
import { describeNetworkError, wasNeverSent } from "../../host/network/failure.ts";
import { readResponseText } from "../../host/network/response-text.ts";
import { StallDetector } from "../../host/stall.ts";
import { readToken } from "../../host/token.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { Clock } from "../../ports/clock.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import { retry, sleep } from "../../runtime/waiting.ts";
import type { StepTask } from "./decisions/controller.ts";
import { isDeclared, undeclaredReason } from "./decisions/declared.ts";
import { drainOrder, movedWithinMs } from "./decisions/maintenance.ts";
import { isDrained, whyNotDone } from "./decisions/measure.ts";
import { alreadyDone, type Effect, isIdempotent } from "./decisions/run.ts";

/** Gives the orders that operators give, on behalf of the owner of `run`. */
export interface Orders {
  submit(
    id: string,
    body: RequestBody,
    signal: AbortSignal,
    run: Run,
  ): Promise<{ readonly kind: "accepted"; readonly record: { readonly id: string } } | Refused>;
  drain(
    region: string,
    body: DrainBody,
    signal: AbortSignal,
    run: Run,
  ): Promise<Ordered & { readonly record?: Partial<DrainRecord> }>;
  degrade(service: string, body: LevelBody, signal: AbortSignal): Promise<Ordered>;
}

type Ordered = { readonly kind: "ordered" } | Refused;

export interface EffectParts {
  readonly clock: Clock;
  readonly region: string;
  readonly state: () => AgentState;
  readonly view: () => StatusView;
  readonly ordering: Orders;
  readonly note: (note: AuditNote) => Promise<void>;
  readonly commands: HostCommands;
  readonly digest: (text: string) => string;
  /** Whether the run has finished, as when an operator has stopped it. */
  readonly hasEnded: (run: Run) => boolean;
}

/** The retries of one step. */
interface Retries {
  readonly clock: Clock;
  readonly hasEnded: () => boolean;
}

/**
 * A call that is refused or gets no response may succeed a moment later, when a standby catches up or a
 * receiver recovers.
 */
const tryForMs = 60_000;
const stepWithinMs = 600_000;
const againAfterMs = 1000;
const stepMs = 2500;
/** RUN-2: other agents wait more than twice this long before they consider a silent agent lost. */
const beginWithinMs = 2000;
const noteWithinMs = 1000;
const followEveryMs = 200;

/** Returns why this agent cannot perform the action, or an empty string if it can. */
export function localRefusal(
  { region: host, state, commands }: EffectParts,
  run: Run,
  act: StepAction,
): string {
  if (act.kind !== "command") return "";
  const region = regionOfHost(state().topology, host);
  if (act.region !== null && act.region !== region)
    return `the agent of ${act.region} has not started ${act.run}`;
  if (act.region === null && (act.about ?? run.region) === region)
    return `no agent outside of ${region} has started ${act.run}`;
  return commands.whyNotAllowed(act.run);
}

/**
 * Performs a step and audits it. An agent that stops does not interrupt the step, nor wait for it: other
 * agents determine its outcome.
 */
export function performTask(
  parts: EffectParts,
  { run, step, decidedAt }: StepTask,
  isPaused: boolean,
  stopping: AbortSignal,
): Promise<Effect> {
  const key = `${run.id}/${step.id}/${run.progress[step.id]?.tries ?? 1}`;
  const audited = async (): Promise<Effect> => {
    const effect: Effect =
      isPaused || beginWithinMs < parts.clock.now() - decidedAt
        ? {
            kind: "not-begun",
            because: `the agent of ${parts.region} was delayed before it started the step`,
          }
        : await perform(parts, run, step, key);
    const { kind, because } = effect;
    const noted = parts.note({
      id: `run/${key}`,
      who: `agent ${parts.region}`,
      how: "rule",
      act: `plan step ${step.id}`,
      epoch: 0,
      on: "dataStore" in step.act ? step.act.dataStore : (run.region ?? ""),
      outcome: kind === "failed" || kind === "not-begun" ? "refused" : kind,
      why: `${run.plan}, begun by ${run.by}`,
      evidence: { run: run.id, ...(because !== "" && { because }) },
    });
    // A hung disk must not block the step: other agents would not take it over while this agent is alive.
    await Promise.race([noted, sleep(parts.clock, noteWithinMs)]);
    return effect;
  };
  return Promise.race([audited(), once(stopping, "abort").then(() => Promise.reject(stopping.reason))]);
}

/**
 * The idempotency key of a command or request. It stays the same when an operator retries the step, because a receiver that
 * responded with an error may still have acted. Its format is that of the first attempt in 0.9.0, whose agents share runs.
 */
function stepKeyOf(run: Run, step: PlanStep): string {
  return `${run.id}/${step.id}/1`;
}

/** `attempt` changes only when an operator retries a failed step. Never rejects. */
export async function perform(
  parts: EffectParts,
  run: Run,
  step: PlanStep,
  attempt: string,
): Promise<Effect> {
  const { act } = step;
  const { clock, ordering } = parts;
  const isChange = ["switchover", "failback", "approve"].includes(act.kind);
  const signal = clock.timeout(step.withinMs ?? (isChange ? movedWithinMs : stepWithinMs));
  // The operator who approves a failover is seldom the one who started the plan.
  const approval = run.answers.findLast((given) => given.step === step.id && given.answer === "approve");
  const isMaintenance = run.steps.some((one) => "maintenance" in one.act);
  const by = isMaintenance ? run.by : `${approval?.by ?? run.by} (plan ${run.plan})`;
  const why = run.why || run.plan;
  const retries = { clock, hasEnded: () => parts.hasEnded(run) };
  try {
    switch (act.kind) {
      case "drain":
      case "undrain": {
        // Nothing is left to order: the edges may still have to follow.
        if (act.kind === "undrain" && !isDrained(act, parts.view())) return { kind: "done", ...alreadyDone };
        const body = drainOrder(act, by, why);
        return await ordered(retries, async () => {
          const outcome = await ordering.drain(act.region, body, clock.timeout(stepMs), run);
          const order = act.kind === "undrain" ? outcome.record?.order : undefined;
          const holds = order ? holdsOf(order) : [];
          return holds.length === 0
            ? outcome
            : refuse("HOLDFAST_DRAIN_REFUSED", `${act.region} stays drained: ${describeHolds(holds)}`);
        });
      }
      case "degrade": {
        const body = { level: act.level, forMs: 0, by, why };
        return await ordered(retries, () => ordering.degrade(act.service, body, clock.timeout(stepMs)));
      }
      case "switchover":
      case "failback":
      case "approve":
        return await change(parts, run, act, { by, why }, attempt, signal, isMaintenance);
      case "command": {
        const key = stepKeyOf(run, step);
        const region = act.about ?? run.region ?? "";
        const variables = { run: run.id, plan: run.plan, step: step.id, key, region };
        return await parts.commands.run(act.run, variables, signal);
      }
      case "request":
        if (!isDeclared(parts.state().topology, act)) return { kind: "failed", because: undeclaredReason };
        return await send(retries, act, stepKeyOf(run, step), signal);
      default:
        return { kind: "done", because: "" };
    }
  } catch (error) {
    return { kind: "failed", because: (error as Error).message };
  }
}

/** Retries `attempt` while it returns a string, which is the reason for a possibly transient failure, and the run is open. */
async function persist(
  { clock, hasEnded }: Retries,
  attempt: (lastFailure: string) => Promise<Effect | string>,
  ...signals: readonly AbortSignal[]
): Promise<Effect> {
  let because = "";
  const effect = await retry(clock, againAfterMs, clock.timeout(tryForMs, ...signals), async () => {
    if (because !== "" && hasEnded()) return { kind: "failed", because } as const;
    const result = await attempt(because);
    if (typeof result !== "string") return result;
    because = result;
    return undefined;
  });
  return effect ?? { kind: "failed", because: because || "the step timed out" };
}

/** Retries while the control store is unresponsive. Orders are idempotent. */
function ordered(retries: Retries, order: () => Promise<Ordered>): Promise<Effect> {
  return persist(retries, async () => {
    const outcome = await order();
    if (outcome.kind === "ordered") return { kind: "done", because: "" };
    const { code, detail } = outcome.problem;
    const isSilent = code === "HOLDFAST_REQUEST_UNAVAILABLE" || code === "HOLDFAST_REQUEST_OUTCOME_UNKNOWN";
    return isSilent ? detail : { kind: "failed", because: detail };
  });
}

type Change = Extract<StepAction, { kind: "switchover" | "failback" | "approve" }>;

/** Each request is for the epoch that it changes. So one that arrives late, or twice, moves nothing again. */
function change(
  { clock, state, view, ordering, digest, hasEnded }: EffectParts,
  run: Run,
  act: Change,
  attribution: { readonly by: string; readonly why: string },
  key: string,
  signal: AbortSignal,
  isRefusalFinal: boolean,
): Promise<Effect> {
  const epoch = () => epochOf(state(), act.dataStore);
  const { dataStore } = act;
  const attempt = async (refusal: string): Promise<Effect | string> => {
    if (whyNotDone(act, view()) === "")
      return { kind: "done", ...(refusal === "" ? alreadyDone : { because: "" }) };
    const ifEpoch = epoch();
    if (ifEpoch === undefined) return { kind: "failed", because: `${dataStore} has no primary yet` };
    const id = digest(`${key} ${ifEpoch} ${refusal === "" ? "" : Math.floor(clock.now())}`).slice(0, 16);
    const body = { kind: act.kind, dataStore, ...targetOf(act, view()), ifEpoch, ...attribution };
    const outcome = await ordering.submit(id, body, clock.timeout(stepMs), run);
    if (outcome.kind === "refused") return outcome.problem.detail;
    // The step may have attached to the same request of another operator.
    const request = () => state().requests[outcome.record.id]?.record;
    // A request that waits for a standby reports its backlog (TIMELIMIT-1).
    const stall = new StallDetector(stepWithinMs, () => request()?.detail ?? "", clock);
    const finished = await retry(clock, followEveryMs, signal, () => {
      const record = request();
      if (record && record.status !== "pending") return record.status === "running" ? undefined : record;
      return stall.isStalled() ? null : undefined;
    });
    if (!finished) return "no agent accepted the request in time";
    const { status, detail: because } = finished;
    // The outcome is measured next.
    if (status === "succeeded" || status === "unknown") return { kind: "done", because };
    if (isRefusalFinal && epoch() === ifEpoch)
      return { kind: "failed", because: `the ${act.kind} of ${dataStore} is ${status}: ${because}` };
    return status === "failed" ? { kind: "failed", because } : because;
  };
  return persist({ clock, hasEnded: () => hasEnded(run) }, attempt, signal);
}

async function send(
  retries: Retries,
  act: Extract<StepAction, { kind: "request" }>,
  key: string,
  signal: AbortSignal,
): Promise<Effect> {
  const token = act.tokenFile === null ? null : readToken(act.tokenFile);
  if (act.tokenFile !== null && token === null)
    return { kind: "failed", because: `this host has no file ${act.tokenFile}` };
  const headers = {
    ...act.headers,
    "idempotency-key": key,
    ...(token !== null && { authorization: `Bearer ${token}` }),
  };
  const what = `${act.method} ${withoutCredentials(act.url)}`;
  // Most agents never need it.
  const { externalFetch } = await import("../../host/network/external-fetch.ts");
  const attempt = async (): Promise<Effect | string> => {
    try {
      const response = await externalFetch(act.url, { method: act.method, headers, body: act.body, signal });
      const excerpt = (await readResponseText(response)).trim().slice(0, 200);
      const isGood = act.expectStatus === null ? response.ok : response.status === act.expectStatus;
      const because = `${what}: status ${response.status}${excerpt && `: ${excerpt}`}`;
      if (isGood) return { kind: "done", because: `status ${response.status}` };
      const isBusy = response.status === 429 || response.status >= 500;
      return isBusy && isIdempotent(act) ? because : { kind: "failed", because };
    } catch (error) {
      const cause = (error as Error).cause ?? error;
      const because = `${what}: ${describeNetworkError(cause, null)}`;
      return wasNeverSent(cause) || isIdempotent(act) ? because : { kind: "unknown", because };
    }
  };
  return await persist(retries, attempt, signal);
}

/** Without a target a switchover prefers a neighbour, so a step that leaves a whole region names another one. */
function targetOf(act: Change, { dataStores }: StatusView): Pick<RequestBody, "toRegion" | "toMember"> {
  if (act.kind === "approve") return { toRegion: null };
  const {
    members = [],
    survival,
    takeover,
    primary,
  } = dataStores.find(({ name }) => name === act.dataStore) ?? {};
  const member = members.find(({ name }) => act.kind === "failback" && name === act.toMember);
  if (member) return { toRegion: member.region, toMember: member.name };
  if (act.kind === "failback" || act.toRegion !== null || !survival || act.from !== primary?.region)
    return { toRegion: act.toRegion };
  return {
    toRegion: takeover?.region ?? members.find(({ region }) => region !== act.from)?.region ?? act.from,
  };
}
