/** Carries plans out with the agents of all regions, by the rules of `features/plans/decisions/run.ts`. */
import { setTimeout as pause } from "node:timers/promises";
import type { Ordering } from "../../agent/api/ordering.ts";
import type { AgentParts } from "../../agent/parts.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { RegionName, Revision } from "../../core/model/id.ts";
import type { PlanStep } from "../../core/model/plan.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Run, RunBrief } from "../../core/model/run.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { createDueStarts, type DuePlan } from "./after-failover.ts";
import type { ExpandedPlan } from "./decisions/expand.ts";
import { type Effect, nextMove, withEffect } from "./decisions/run.ts";
import { briefOf } from "./decisions/run-view.ts";
import { type EffectParts, perform, whyNotHere } from "./effects.ts";
import type { Gauge } from "./measurements.ts";
import { createRunOrders, type RunOrders } from "./requests.ts";
import { createRunRecords, type Heard } from "./run-records.ts";

export interface RunsOptions {
  readonly region: RegionName;
  readonly boot: string;
  readonly parts: Pick<AgentParts, "clock" | "store" | "log" | "digest"> & {
    readonly plans: NonNullable<AgentParts["plans"]>;
  };
  readonly state: () => AgentState;
  readonly view: () => StatusView;
  readonly ordering: Ordering;
  readonly gauge: Pick<Gauge, "whyNot" | "isHopeless">;
  /** Aborts when this agent ends: others find out what came of its steps. */
  readonly signal: AbortSignal;
  /** Plans that begin by themselves now. */
  readonly due: () => readonly DuePlan[];
  /** null: there is no such plan. */
  readonly expand: (name: string) => ExpandedPlan | null;
}

export interface Runs extends RunOrders {
  hear(record: StoredRecord): void;
  /** Does what this agent can do now. Never rejects. */
  look(): Promise<void>;
  /** The newest first. */
  all(): readonly Run[];
  /** Those that are open. */
  briefs(): readonly RunBrief[];
  /** What this agent does at this moment; empty: nothing. */
  inHand(): string;
  /** It begins no step meanwhile: another agent takes its place in this process, and would not know what came of it. */
  rest(isResting: boolean): void;
}

const noteWithinMs = 1000;
/** RUN-2: others take a silent agent for gone only after more than twice as long, and never between two of its heartbeats. */
const beginWithinMs: SpanMs = 2000;
const goneAfterMs: SpanMs = 6000;
/** So long the agent of a region that is left lets others go first: it may be gone before it has told what came of a step. */
const yieldMs: SpanMs = 1500;
/** One look may write several steps, but must not keep an agent from anything else. */
const movesMax = 20;
export function createRuns(options: RunsOptions): Runs {
  const { region, boot, parts, state, view, ordering, gauge } = options;
  const { clock, log, digest } = parts;
  const { commands, note } = parts.plans;
  const self = `${region}/${boot}`;
  const records = createRunRecords(parts);
  const { start, answer } = createRunOrders({ ...options, records });
  const doing = new Map<string, string>();
  const seen = new Map<string, { readonly as: string; readonly since: InstantMs }>();
  const effects: EffectParts = { region, state, view, ordering, commands, digest };
  /** Until then this agent could not have heard anybody. */
  let deafUntil = clock.now();
  let isResting = false;

  const isGone = (by: string, { isStoreLost }: StatusView) => {
    if (isStoreLost) deafUntil = clock.now();
    const [where = "", life] = by.split("/");
    if (where === region) return life !== boot;
    const { agents, timing } = state();
    const agent = agents[where];
    if (agent !== undefined && agent.record.boot !== life) return true;
    const heardAt = Math.max(deafUntil, agent?.seenAt ?? deafUntil);
    return Math.max(goneAfterMs, timing.silentMs) < clock.now() - heardAt;
  };

  const seenFor = ({ id, progress }: Run, step: string): SpanMs => {
    const key = `${id}/${step}`;
    const { state: at = "open", by = "", tries = 0 } = progress[step] ?? {};
    const as = `${at} ${by} ${tries}`;
    const last = seen.get(key);
    if (last?.as === as) return clock.now() - last.since;
    seen.set(key, { as, since: clock.now() });
    return 0;
  };

  /** Until the store has taken it, or the run has gone on without it. */
  const tell = async (id: string, step: PlanStep, effect: Effect) => {
    while (!options.signal.aborted) {
      const found = records.get(id);
      const next = found && withEffect(found.run, step, self, effect, clock.wall());
      if (!next || (await records.write(next, found.revision)).kind === "succeeded") return;
      await pause(500);
    }
  };

  const noted = (run: Run, step: PlanStep, { kind, because }: Effect) =>
    note({
      id: `run/${run.id}/${step.id}/${run.progress[step.id]?.tries}`,
      ...{ who: `agent ${region}`, how: "rule", act: `plan step ${step.id}`, epoch: 0 },
      on: "dataStore" in step.act ? step.act.dataStore : (run.region ?? ""),
      outcome: kind === "failed" || kind === "not-begun" ? "refused" : kind,
      why: `${run.plan}, begun by ${run.by}`,
      evidence: { run: run.id, ...(because !== "" && { because }) },
    });

  const begin = async (run: Run, step: PlanStep, revision: Revision): Promise<boolean> => {
    if (isResting) return false;
    const key = `${run.id}/${step.id}`;
    const sentAt = clock.now();
    if ((await records.write(run, revision)).kind !== "succeeded") return false;
    doing.set(key, `${step.id} of the plan ${run.plan}`);
    const tries = run.progress[step.id]?.tries ?? 1;
    const isLate = isResting || beginWithinMs < clock.now() - sentAt;
    const effect: Promise<Effect> = isLate
      ? Promise.resolve({ kind: "not-begun", because: `the agent of ${region} was held up before it began` })
      : perform(effects, run, step, `${key}/${tries}`);
    void effect
      .then(async (outcome) => {
        // A disk that hangs would keep the step from the others, who see that this agent lives.
        await Promise.race([noted(run, step, outcome), pause(noteWithinMs)]);
        await tell(run.id, step, outcome);
      })
      .finally(() => doing.delete(key));
    return true;
  };

  const move = async ({ run, revision, since }: Heard): Promise<boolean> => {
    // A step that has waited in between begins its time again.
    for (const step of Object.keys(run.progress)) seenFor(run, step);
    let seenNow: StatusView | null = null;
    const look = () => {
      seenNow ??= view();
      return seenNow;
    };
    const next = nextMove(run, {
      // A run may wait for a person for days, and needs none meanwhile.
      get view() {
        return look();
      },
      isGone: (by) => isGone(by, look()),
      ...{
        self,
        wall: clock.wall(),
        whyNot: gauge.whyNot,
        isHopeless: gauge.isHopeless,
      },
      isInHand: (step) => doing.has(`${run.id}/${step}`),
      whyNotHere: (act) => whyNotHere(effects, run, act),
      seenForMs: (step) => seenFor(run, step),
    });
    if (next.kind === "rest") return false;
    if (next.kind === "perform") {
      const isYielding = run.region === region && clock.now() - since < yieldMs;
      return !isYielding && (await begin(next.run, next.step, revision));
    }
    const outcome = await records.write(next.run, revision);
    if (outcome.kind === "succeeded" && next.run.ended)
      log("info", `the plan ${run.plan} is over: ${next.run.ended.because}`, { run: run.id });
    return outcome.kind === "succeeded";
  };

  const startDue = createDueStarts({ due: options.due, all: records.all, start, log });

  return {
    start,
    answer,
    hear({ key, value, revision }) {
      if (key.startsWith(recordKeys.run(""))) records.hear(value, revision);
    },
    all: records.all,
    briefs: () => records.all().flatMap((run) => (run.ended === null ? [briefOf(run)] : [])),
    inHand: () => [...doing.values()].join(", "),
    rest(isSo) {
      isResting = isSo;
    },
    async look() {
      records.forgetGone();
      for (const key of seen.keys()) if (!records.get(key.split("/", 1)[0] ?? "")) seen.delete(key);
      // Others still know the agent before this one, which has ended: they would take its steps for abandoned.
      if (state().agents[region]?.record.boot !== boot) return;
      try {
        await records.mark();
        await startDue();
        for (let moves = 0; moves < movesMax; moves++) {
          let hasMoved = false;
          for (const one of records.each()) {
            if (one.isReplaced) {
              // What a newer version has written would lose the words that this one does not know.
              if (one.isKnown) await records.write(one.run, one.revision);
              continue;
            }
            if (one.isKnown && one.run.ended === null && (await move(one))) hasMoved = true;
          }
          if (!hasMoved) return;
        }
      } catch (error) {
        log("warning", "a plan could not be carried on", { because: (error as Error).message });
      }
    },
  };
}
