/** Requests of operators: to start a run, and to answer its questions. */

import type { PlanCase } from "../../core/model/plan.ts";
import type { Run, RunBody, RunResponseBody, RunView } from "../../core/model/run.ts";
import type { DrainBody, Problem, StatusView } from "../../core/model/status.ts";
import type { CasOutcome } from "../../ports/store.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { retry } from "../../runtime/waiting.ts";
import { failureOf, writeUntilKnown } from "../../runtime/writes.ts";
import { allowedResponses, applyResponse } from "./decisions/answers.ts";
import { type Expand, inCase } from "./decisions/expand.ts";
import { drainOrder } from "./decisions/maintenance.ts";
import { viewRun } from "./decisions/run-view.ts";
import { caseOf } from "./decisions/view.ts";
import { type RunRecords, storedRunsMax } from "./record.ts";

export type RunOutcome = { readonly kind: "taken"; readonly view: RunView } | Refused;

export interface RunRequests {
  /** Idempotent: the same request starts only one run. */
  start(request: string, body: RunBody, signal: AbortSignal): Promise<RunOutcome>;
  /**
   * `whyNotOther` returns why the responding operator may not approve the run, which needs a second operator,
   * or an empty string if they may.
   */
  answer(
    id: string,
    body: RunResponseBody,
    whyNotOther: (run: Run) => string,
    signal: AbortSignal,
  ): Promise<RunOutcome>;
}

export interface RequestParts {
  readonly digest: (text: string) => string;
  readonly view: () => StatusView;
  readonly expand: Expand;
  /** Returns null if the drain may be ordered. */
  readonly whyNoDrain: (region: string, order: DrainBody) => Problem | null;
}

export function createRunRequests(runtime: Runtime, records: RunRecords, parts: RequestParts): RunRequests {
  const { digest, view, expand, whyNoDrain } = parts;
  const { clock } = runtime;
  const withStartLock = createStartLock(runtime);

  /** RUN-6. The order of the store counts: clocks of hosts differ. */
  const lastOf = (plan: string): string =>
    records
      .each()
      .filter(({ record }) => record.run.plan === plan)
      .sort((a, b) => b.revision - a.revision)[0]?.record.run.id ?? "none";

  /**
   * Skips earlier runs that this agent has not seen yet, and those that no agent continues because their
   * signing key is gone.
   */
  const writeFirst = async (run: Omit<Run, "id">, signal: AbortSignal) => {
    const { plan, region: about } = run;
    const idAfter = (last: string) =>
      `${about === null ? "" : `${about}.`}${digest(`${plan} after ${last}`).slice(0, 16)}`;
    for (let last = lastOf(plan), left = 2 * storedRunsMax; ; left--) {
      const id = idAfter(last);
      const outcome = await records.write({ ...run, id }, 0, signal);
      const other = records.get(id)?.record.run;
      const isPast = other === undefined || (other.ended !== null && other.request !== run.request);
      if (outcome.kind !== "conflict" || !isPast || left === 0) return outcomeOf(outcome, { ...run, id });
      last = id;
    }
  };

  const start: RunRequests["start"] = async (request, body, signal) => {
    const { now: wanted, by, why } = body;
    const findStartedRun = () => records.all().find((run) => run.request === request);
    // The store may have a run that this agent has not heard of yet, and have forgotten some that it remembers.
    if (!findStartedRun()) await records.refresh(signal).catch(() => undefined);
    const known = findStartedRun();
    if (known) return { kind: "taken", view: viewRun(known) };
    const found = expand(body.plan, body.maintenance);
    if (!found) return refuse("HOLDFAST_REQUEST_INVALID", `there is no plan ${body.plan}`);
    if (found.refusal) return refuse("HOLDFAST_REQUEST_CONFLICT", found.refusal);
    const { name: plan } = found;
    for (const { act } of found.steps) {
      if (act.kind !== "drain" || !act.maintenance) continue;
      const problem = whyNoDrain(act.region, drainOrder(act, by, why));
      if (problem) return { kind: "refused", problem };
    }
    const whyNot = () => {
      const open = records
        .all()
        .find((run) => run.ended === null && (run.plan === plan || found.excludes?.includes(run.plan)));
      return open === undefined
        ? ""
        : `${open.plan}${open.plan === plan ? "" : `, which shares steps with ${plan},`} is in progress since ${new Date(open.at).toISOString()}: see "holdfast plan runs ${open.id}"`;
    };
    if (whyNot() !== "") return refuse("HOLDFAST_REQUEST_CONFLICT", whyNot());
    const now: PlanCase = wanted ?? caseOf(view(), found.region);
    const run: Omit<Run, "id"> = {
      schema: 1,
      request,
      writes: 0,
      plan,
      region: found.region,
      now,
      by,
      why,
      at: clock.wall(),
      steps: inCase(found.steps, now),
      progress: {},
      answers: [],
      isBack: false,
      ended: null,
    };
    const outcome = await writeFirst(run, signal);
    await records.deleteOldest();
    if (outcome) return outcome;
    // Another agent received the same request, or another operator was faster.
    const other = findStartedRun();
    if (other) return { kind: "taken", view: viewRun(other) };
    return refuse("HOLDFAST_REQUEST_CONFLICT", whyNot() || `${plan} was started at the same time: try again`);
  };

  return {
    async start(request, body, signal) {
      if (!expand(body.plan, body.maintenance)?.excludes) return start(request, body, signal);
      const outcome = await withStartLock(request, signal, () => start(request, body, signal));
      return outcome ?? refuse("HOLDFAST_REQUEST_CONFLICT", "another plan is being started: try again");
    },
    async answer(id, { step, answer, by, why, request }, whyNotOther, signal) {
      for (let tries = 0; tries < 5; tries++) {
        const found = records.get(id);
        if (!found) return refuse("HOLDFAST_REQUEST_UNKNOWN", `there is no run ${id}`);
        const { run, isKnown } = found.record;
        if (!isKnown)
          return refuse(
            "HOLDFAST_REQUEST_CONFLICT",
            "a newer version of Holdfast is running this plan: ask an agent of that version",
          );
        // Without this, the retry of "again" could start a step a second time after its next failure.
        if (request !== undefined && run.answers.some((given) => given.request === request))
          return { kind: "taken", view: viewRun(run) };
        const waitingSteps = run.steps
          .filter((one) => allowedResponses(run, one.id).length > 0)
          .map((one) => one.id);
        const stepId = step ?? (waitingSteps.length === 1 ? waitingSteps[0] : "") ?? "";
        if (stepId === "" && answer !== "undo" && answer !== "stop")
          return refuse(
            "HOLDFAST_REQUEST_INVALID",
            waitingSteps.length === 0
              ? "no step is waiting for an operator; to skip a step that is still running, name it"
              : `name one of the steps that wait for an operator: ${waitingSteps.join(", ")}`,
          );
        // Skipping an approval is equivalent to giving it. Any user who may run "holdfast approve" may
        // approve a failover.
        const isApproval = run.steps.some(({ id: one, act }) => one === stepId && act.kind === "approval");
        const forbidden = isApproval && (answer === "approve" || answer === "skip") ? whyNotOther(run) : "";
        if (forbidden !== "") return refuse("HOLDFAST_REQUEST_FORBIDDEN", forbidden);
        const next = applyResponse(run, {
          step: stepId,
          answer,
          by,
          why,
          at: clock.wall(),
          ...(request && { request }),
        });
        if (typeof next === "string") return refuse("HOLDFAST_REQUEST_CONFLICT", next);
        const outcome = outcomeOf(await records.write(next, found.revision, signal), next);
        if (outcome) return outcome;
      }
      return refuse("HOLDFAST_REQUEST_CONFLICT", "the run was changed concurrently: try again");
    },
  };
}

/** Returns null if a concurrent write won. */
function outcomeOf(outcome: CasOutcome, run: Run): RunOutcome | null {
  if (outcome.kind === "succeeded") return { kind: "taken", view: viewRun(run) };
  return outcome.kind === "conflict" ? null : refuse("HOLDFAST_REQUEST_OUTCOME_UNKNOWN", failureOf(outcome));
}

const lockKey = "plan-start";
const pollMs = 50;
/** A start takes two calls of the control store. A lock that has not changed for this long is of an agent that has died. */
const staleAfterMs = 5000;

/** Lets one start at a time check and write its run, for plans that exclude others (RUN-6). */
function createStartLock(runtime: Runtime) {
  const { clock } = runtime;
  // Watched, because no request lasts long enough to see a lock become stale.
  const locks = watchRecords<object>(runtime, lockKey, () => ({}));
  /** Resolves with null if the lock was not free before the signal aborted. */
  return async <T>(request: string, signal: AbortSignal, start: () => Promise<T>): Promise<T | null> => {
    const lock = await retry(clock, pollMs, signal, async () => {
      const held = locks.seen.get(lockKey);
      const expect = held && staleAfterMs <= clock.now() - held.seenAt ? held.revision : 0;
      const outcome = await locks.write(lockKey, expect, { schema: 1, request }, signal);
      return outcome.kind === "conflict" ? undefined : outcome;
    });
    if (lock?.kind !== "succeeded") return null;
    try {
      return await start();
    } finally {
      await writeUntilKnown(runtime, lockKey, lock.revision, null);
    }
  };
}
