/** Tries what the steps of all plans need of this host, and changes nothing: commands, files, and whether others answer. */
import type { PlanCheck, PlanTrouble } from "../../core/model/plan.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { planNames } from "../../core/plan/expand.ts";
import { whyImpossible } from "../../core/plan/view.ts";
import { readToken } from "../../host/token.ts";
import type { Clock } from "../../ports/clock.ts";
import type { AgentParts, PlanParts } from "../parts.ts";
import { type Gauge, isMeasuredIn } from "./gauge.ts";
import type { Plans } from "./plans.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly parts: Pick<AgentParts, "prober"> & { readonly plans?: PlanParts };
  readonly plans: Plans;
  readonly gauge: Gauge;
}

const answerWithinMs = 2000;

export async function checkPlans({
  topology,
  region,
  parts,
  plans,
  gauge,
}: Options): Promise<readonly PlanCheck[]> {
  const facts = plans.facts();
  const all = planNames(topology).flatMap((name) => {
    const plan = plans.expand(name);
    return (plan?.steps ?? []).map((step) => ({ plan: name, about: plan?.region ?? null, step }));
  });
  /** Many plans say the same. */
  const known = new Map<string, Promise<string>>();
  const once = (key: string, look: () => Promise<string>) => {
    const before = known.get(key) ?? look().catch((error: Error) => error.message);
    known.set(key, before);
    return before;
  };
  return await Promise.all(
    all.map(async ({ plan, about, step }): Promise<PlanCheck> => {
      const { id, act } = step;
      const told = { plan, step: id };
      if (act.kind === "command") {
        const isMeant = act.region === null ? (act.about ?? about) !== region : act.region === region;
        const because = parts.plans?.commands.whyNot(act.run) ?? "this agent carries no plans out";
        return {
          ...told,
          by: act.region ?? "any",
          because: isMeant ? because : `${region} is not asked to run it`,
        };
      }
      if (act.kind === "request")
        return {
          ...told,
          by: "all",
          because: await once(`${act.url} ${act.tokenFile}`, async () => {
            if (act.tokenFile !== null && readToken(act.tokenFile) === null)
              return `there is no file ${act.tokenFile}`;
            // Not only in an outage, when the disk of this host may hang.
            await import("../../host/fetch-outside.ts");
            return (await parts.prober.dependency(new URL(act.url).origin, answerWithinMs)).problem;
          }),
        };
      // Whether it is true now says nothing; whether it can be asked does.
      const condition = act.kind === "wait" ? act.for : step.until;
      if (condition?.kind === "prometheus" || condition?.kind === "rows") {
        const because = await once(JSON.stringify(condition), () => gauge.whyNoAnswer(condition));
        return { ...told, by: "all", because };
      }
      return { ...told, by: "all", because: whyImpossible(facts, act) };
    }),
  );
}

/** At a start, neither PostgreSQL nor others may be there yet. */
const firstAfterMs: SpanMs = 300_000;
const dayMs: SpanMs = 86_400_000;

export interface DailyChecks {
  troubles(): readonly PlanTrouble[];
  /** Never rejects. What was found is looked at again each time, so that its end is known soon. */
  look(): Promise<void>;
}

/** Of people's own plans and checks: what Holdfast computes is always as good as it can be. */
export function createDailyChecks(options: Options, clock: Clock): DailyChecks {
  const { plans = [], dataStores } = options.topology;
  const hasOwnSteps = plans.length > 0 || dataStores.some(({ checks }) => checks);
  const startedAt = clock.now();
  let lookedAt: number | null = null;
  let found: readonly PlanTrouble[] = [];
  return {
    troubles: () => found,
    async look() {
      const now = clock.now();
      const isDue = lookedAt === null ? firstAfterMs <= now - startedAt : dayMs <= now - lookedAt;
      if (!hasOwnSteps || (!isDue && found.length === 0)) return;
      lookedAt = now;
      found = await checkPlans(options).then(
        (steps) => troublesOf(steps, options.region),
        () => found,
      );
    },
  };
}

/** What one agent knows for certain: whether any other would run a command is not for it to say. */
export function troublesOf(steps: readonly PlanCheck[], region: string): readonly PlanTrouble[] {
  const own = steps.flatMap(({ plan, step, by, because }) => {
    const [name = ""] = plan.split(" ");
    const isMeant =
      because !== "" && (by === "all" || by === region) && name !== "leave" && name !== "return";
    return isMeant ? [{ plan: name, step, because }] : [];
  });
  return [...new Map(own.map((one) => [`${one.plan}/${one.step}`, one])).values()];
}
