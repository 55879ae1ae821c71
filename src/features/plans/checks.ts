/**
 * Checks this host against the prerequisites of all plan steps, without changing anything: commands, files,
 * and whether external systems respond.
 */

import { regionOfHost } from "../../core/model/hosts.ts";
import type { PlanCheck } from "../../core/model/plan.ts";
import type { Topology } from "../../core/model/topology.ts";
import { readToken } from "../../host/token.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Plans } from "./catalog.ts";
import { planNames } from "./decisions/expand.ts";
import { whyImpossible } from "./decisions/view.ts";
import { isMeasuredIn, type Measurements } from "./measurements.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly prober: Prober;
  readonly commands: HostCommands | undefined;
  readonly plans: Plans;
  readonly measurements: Measurements;
}

const responseTimeoutMs = 2000;

export async function checkPlans(options: Options): Promise<readonly PlanCheck[]> {
  const { topology, region: host, prober, commands, plans, measurements } = options;
  const region = regionOfHost(topology, host);
  const facts = plans.facts();
  const all = planNames(topology).flatMap((name) => {
    const plan = plans.expand(name);
    return (plan?.steps ?? []).map((step) => ({ plan: name, about: plan?.region ?? null, step }));
  });
  /** Many plans have the same prerequisites. */
  const known = new Map<string, Promise<string>>();
  const once = (key: string, probe: () => Promise<string>) => {
    const before = known.get(key) ?? probe().catch((error: Error) => error.message);
    known.set(key, before);
    return before;
  };
  return await Promise.all(
    all.map(async ({ plan, about, step }): Promise<PlanCheck> => {
      const { id, act } = step;
      const stepRef = { plan, step: id };
      if (act.kind === "command") {
        const runsHere = act.region === null ? (act.about ?? about) !== region : act.region === region;
        const because = commands?.whyNotAllowed(act.run) ?? "this agent does not run plans";
        return {
          ...stepRef,
          by: act.region ?? "any",
          because: runsHere ? because : `${region} is not selected to run the command`,
        };
      }
      if (act.kind === "request")
        return {
          ...stepRef,
          by: "all",
          because: await once(`${act.url} ${act.tokenFile}`, async () => {
            if (act.tokenFile !== null && readToken(act.tokenFile) === null)
              return `there is no file ${act.tokenFile}`;
            // Load the module now rather than in an outage, when this host's disk may hang.
            await import("../../host/network/external-fetch.ts");
            return (await prober.dependency(new URL(act.url).origin, responseTimeoutMs)).problem;
          }),
        };
      // What matters is whether the condition can be evaluated, not whether it is true now.
      const condition = act.kind === "wait" ? act.for : step.until;
      if (condition?.kind === "prometheus" || condition?.kind === "rows") {
        if (!isMeasuredIn(host, condition, topology, facts.view))
          return { ...stepRef, by: "all", because: "" };
        const because = await once(JSON.stringify(condition), () => measurements.queryProblem(condition));
        return { ...stepRef, by: "all", because };
      }
      return { ...stepRef, by: "all", because: whyImpossible(facts, act) };
    }),
  );
}
