/** `holdfast plan`: print, check and run runbooks. */

import { Argument, type Command } from "commander";
import { runResponses } from "../../core/model/run.ts";
import { agentCommand } from "../connect.ts";
import { withQueueOption } from "../operations.ts";
import { checkPlans } from "../plans/check.ts";
import { answerRun, listRuns, type RunOptions, startPlan } from "../plans/run.ts";
import { localPlansDirectory, type ShowOptions, showPlan } from "../plans/show.ts";

export function register(program: Command): void {
  const plan = program
    .command("plan")
    .description("show and run step-by-step plans: leaving a region, returning to it, and your own");
  registerPage(plan, "leave", "print how to move requests and primaries out of a region");
  registerPage(plan, "return", "print how to bring requests and primaries back to a region");
  pageCommand(plan, "show")
    .description("print a plan of the topology")
    .argument("<name>", "name of the Plan")
    .argument("[region]", "region to run the plan for, if the plan names none")
    .action((name: string, region: string | undefined, options: ShowOptions) =>
      showPlan(join(name, region), options),
    );
  agentCommand(plan, "check")
    .description("check the prerequisites of plan steps on all hosts, and change nothing")
    .argument("[name]", "plan; default: all")
    .option("--json", "print as JSON")
    .action(checkPlans);
  const run = agentCommand(plan, "run")
    .description("run a plan; agents continue it if this command stops or a region fails")
    .argument("<name>", "name of a Plan, or leave or return")
    .argument("[region]", "region to run the plan for")
    .option("--reason <text>", "reason, recorded with everything that is done")
    .option("--planned", "take the steps for a reachable region (default: by its current state)")
    .option("--unplanned", "take the steps for an unreachable region")
    .option("--no-wait", "do not wait until the plan has finished")
    .option("--json", "print the run as JSON");
  withQueueOption(run).action((name: string, region: string | undefined, options: RunOptions) =>
    startPlan(join(name, region), options),
  );
  agentCommand(plan, "runs")
    .description("list current and past runs of plans, or show one with its steps")
    .argument("[id]", "id of one run")
    .option("--json", "print as JSON")
    .action(listRuns);
  agentCommand(plan, "answer")
    .description("respond to a step that waits for an operator, roll back all steps, or stop")
    .argument("<id>", 'id of the run, from "holdfast plan runs"')
    .addArgument(new Argument("<answer>", "your response").choices([...runResponses]))
    .option("--step <id>", "step that you respond to; may be omitted if only one is waiting")
    .option("--reason <text>", "reason; needed to skip a step")
    .option("--json", "print the run as JSON")
    .action(answerRun);
}

function registerPage(plan: Command, name: "leave" | "return", description: string): void {
  pageCommand(plan, name)
    .description(description)
    .argument("<region>", "region to run the plan for")
    .action((region: string, options: ShowOptions) => showPlan(join(name, region), options));
}

function pageCommand(plan: Command, name: string): Command {
  return agentCommand(plan, name)
    .option("--planned", "the steps for a reachable region (default: by its current state)")
    .option("--unplanned", "the steps for an unreachable region")
    .option("--markdown", "print a runbook with all cases, for use on paper")
    .option(
      "--from <dir>",
      `contact no agent: read the plans that an agent has saved in this directory (default, if no agent responds: ${localPlansDirectory})`,
    )
    .option("--json", "print as JSON");
}

function join(name: string, region: string | undefined): string {
  return region === undefined ? name : `${name} ${region}`;
}
