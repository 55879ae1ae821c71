/** Does what a step says: an order of Holdfast as people give it, a command that this host allows, or a request. */
import { setTimeout as pause } from "node:timers/promises";
import type { Ordering } from "../../agent/api/ordering.ts";
import { wholeDrain } from "../../agent/orders/drains.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { withoutLogin } from "../../core/model/address.ts";
import type { PlanStep, StepAct } from "../../core/model/plan.ts";
import type { Run } from "../../core/model/run.ts";
import type { Problem, StatusView } from "../../core/model/status.ts";
import { sayWhy, wasNeverSent } from "../../host/network/failure.ts";
import { answerText } from "../../host/network/response-text.ts";
import { readToken } from "../../host/token.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import { isDrained, whyNotDone } from "./decisions/measure.ts";
import { alreadyDone, type Effect, isRepeatable } from "./decisions/run.ts";

export interface EffectParts {
  readonly region: string;
  readonly state: () => AgentState;
  readonly view: () => StatusView;
  readonly ordering: Ordering;
  readonly commands: HostCommands;
  readonly digest: (text: string) => string;
}

/** What is refused or unanswered may go a moment later: a copy catches up, a receiver comes back. */
const tryForMs = 60_000;
const againAfterMs = 1000;
const stepMs = 2500;
/** A longer one would be over at once. */
const timerMaxMs = 2 ** 31 - 1;
const followEveryMs = 200;

/** Why this agent cannot do it; empty: it can. */
export function whyNotHere({ region, commands }: EffectParts, run: Run, act: StepAct): string {
  if (act.kind !== "command") return "";
  if (act.region !== null && act.region !== region)
    return `the agent of ${act.region} does not take up ${act.run}`;
  if (act.region === null && (act.about ?? run.region) === region)
    return `no agent outside of ${region} takes up ${act.run}`;
  return commands.whyNot(act.run);
}

/** `key`: the same in each repetition. Never rejects. */
export async function perform(parts: EffectParts, run: Run, step: PlanStep, key: string): Promise<Effect> {
  const { act } = step;
  const signal = AbortSignal.timeout(Math.min(step.withinMs ?? 600_000, timerMaxMs));
  // Who approves a failover is seldom the person who has started the plan.
  const approval = run.answers.findLast((given) => given.step === step.id && given.answer === "approve");
  const by = `${approval?.by ?? run.by} (plan ${run.plan})`;
  const why = run.why || run.plan;
  try {
    switch (act.kind) {
      case "drain":
      case "undrain": {
        // Nothing is left to order: the edges may still have to follow.
        if (act.kind === "undrain" && !isDrained(act, parts.view())) return { kind: "done", ...alreadyDone };
        const body = {
          ...wholeDrain,
          percent: act.kind === "drain" ? (act.percent ?? 100) : 0,
          service: act.service ?? null,
          ...(act.kind === "drain" && act.version !== undefined && { version: act.version }),
          by,
          why,
        };
        return await ordered(() => parts.ordering.drain(act.region, body, AbortSignal.timeout(stepMs)));
      }
      case "degrade": {
        const body = { level: act.level, forMs: 0, by, why };
        return await ordered(() => parts.ordering.degrade(act.service, body, AbortSignal.timeout(stepMs)));
      }
      case "switchover":
      case "failback":
      case "approve":
        return await change(parts, act, { by, why }, key, signal);
      case "command": {
        const region = act.about ?? run.region ?? "";
        const told = { run: run.id, plan: run.plan, step: step.id, key, region };
        return await parts.commands.run(act.run, told, signal);
      }
      case "request":
        return await send(act, key, signal);
      default:
        return { kind: "done", because: "" };
    }
  } catch (error) {
    return { kind: "failed", because: (error as Error).message };
  }
}

/** Tries again while the control store is silent: an order that arrives twice is the same order. */
async function ordered(
  order: () => Promise<
    { readonly kind: "ordered" } | { readonly kind: "refused"; readonly problem: Problem }
  >,
): Promise<Effect> {
  for (const until = performance.now() + tryForMs; ; await pause(againAfterMs)) {
    const outcome = await order();
    if (outcome.kind === "ordered") return { kind: "done", because: "" };
    const { code, detail } = outcome.problem;
    const isSilent = code === "HOLDFAST_REQUEST_UNAVAILABLE" || code === "HOLDFAST_REQUEST_OUTCOME_UNKNOWN";
    if (!isSilent || until < performance.now()) return { kind: "failed", because: detail };
  }
}

type Change = Extract<StepAct, { kind: "switchover" | "failback" | "approve" }>;

/** Each request is for the epoch that it changes. So one that arrives late, or twice, moves nothing again. */
async function change(
  { state, view, ordering, digest }: EffectParts,
  act: Change,
  said: { readonly by: string; readonly why: string },
  key: string,
  signal: AbortSignal,
): Promise<Effect> {
  const { dataStore } = act;
  let refusal = "";
  for (const until = performance.now() + tryForMs; performance.now() < until && !signal.aborted; ) {
    if (whyNotDone(act, view()) === "")
      return { kind: "done", ...(refusal === "" ? alreadyDone : { because: "" }) };
    const ifEpoch = state().dataStores[dataStore]?.lease?.record.epoch;
    if (ifEpoch === undefined) return { kind: "failed", because: `${dataStore} has no primary yet` };
    const id = digest(`${key} ${ifEpoch} ${refusal === "" ? "" : Math.floor(performance.now())}`).slice(
      0,
      16,
    );
    const toRegion = act.kind === "approve" ? null : act.toRegion;
    const body = { kind: act.kind, dataStore, toRegion, ifEpoch, ...said };
    const outcome = await ordering.submit(id, body, AbortSignal.timeout(stepMs));
    if (outcome.kind === "refused") refusal = outcome.problem.detail;
    else {
      const { status, detail } = await followed(state, id, signal);
      // What came of it is measured next.
      if (status === "succeeded" || status === "unknown") return { kind: "done", because: detail };
      if (status === "failed") return { kind: "failed", because: detail };
      refusal = detail;
    }
    await pause(againAfterMs);
  }
  return { kind: "failed", because: refusal || "it took too long" };
}

async function followed(state: () => AgentState, id: string, signal: AbortSignal) {
  for (const until = performance.now() + tryForMs; performance.now() < until && !signal.aborted; ) {
    const record = state().requests[id]?.record;
    if (record && record.status !== "pending" && record.status !== "running") return record;
    await pause(followEveryMs);
  }
  return { status: "refused", detail: "nobody has taken the request up in time" } as const;
}

async function send(
  act: Extract<StepAct, { kind: "request" }>,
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
  const what = `${act.method} ${withoutLogin(act.url)}`;
  // Most agents never need it.
  const { fetchOutside } = await import("../../host/network/external-fetch.ts");
  for (const until = performance.now() + tryForMs; ; await pause(againAfterMs)) {
    const isLast = until < performance.now() || signal.aborted;
    try {
      const response = await fetchOutside(act.url, { method: act.method, headers, body: act.body, signal });
      const said = (await answerText(response)).trim().slice(0, 200);
      const isGood = act.expectStatus === null ? response.ok : response.status === act.expectStatus;
      const because = `${what}: status ${response.status}${said && `: ${said}`}`;
      if (isGood) return { kind: "done", because: `status ${response.status}` };
      const isBusy = response.status === 429 || response.status >= 500;
      if (!isBusy || !isRepeatable(act) || isLast) return { kind: "failed", because };
    } catch (error) {
      const cause = (error as Error).cause ?? error;
      const because = `${what}: ${sayWhy(cause, null)}`;
      const isCertain = wasNeverSent(cause);
      if (!isCertain && !isRepeatable(act)) return { kind: "unknown", because };
      if (isLast) return { kind: "failed", because };
    }
  }
}
