/** Prints a plan from an agent, or from this host's disk if no agent responds. */
import { join } from "node:path";
import { plansDirectory, readStoredPlans } from "../../agent/process/stored-plans.ts";
import type { PlanCase, PlansView } from "../../core/model/plan.ts";
import { planMarkdown, planText } from "../../features/plans/decisions/page.ts";
import { type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith, fail, reportError } from "../exit.ts";
import { orReportError } from "../failure.ts";
import { printJson } from "../output/print.ts";

export interface ShowOptions extends ConnectOptions {
  readonly planned?: boolean;
  readonly unplanned?: boolean;
  readonly from?: string;
  readonly markdown?: boolean;
}

/** The local agent's saved plans. */
export const localPlansDirectory = join("/var/lib/holdfast", plansDirectory);

export const iso = (at: number) => `${new Date(at).toISOString().slice(0, 19)}Z`;

export async function showPlan(name: string, options: ShowOptions): Promise<void> {
  if (options.planned && options.unplanned)
    return reportError("give either --planned or --unplanned", exit.usage);
  const view = await plansFor(options);
  if (view === null) return;
  const found = view.plans.find((one) => one.name === name);
  if (!found) return reportError(`there is no plan "${name}": ${knownPlans(view, name)}`, exit.invalid);
  const now: PlanCase = options.planned ? "planned" : options.unplanned ? "unplanned" : found.now;
  if (options.json) return printJson(found);
  process.stdout.write(options.markdown ? planMarkdown(view, found, iso) : planText(view, found, now, iso));
}

/** Those that begin with the same word, else all. */
function knownPlans({ plans }: PlansView, name: string): string {
  const names = plans.map((plan) => plan.name);
  const [first = ""] = name.split(" ");
  const near = names.filter((one) => one.split(" ")[0] === first);
  return `choose from ${(near.length > 0 ? near : names).join(", ")}`;
}

/** null after printing the problem: a login may be what is missing. */
export async function plansFor(options: ShowOptions): Promise<PlansView | null> {
  if (options.from !== undefined)
    return fromDisk(options.from) ?? fail(`no agent has saved plans in ${options.from}`, exit.invalid);
  const fromAgent = await orReportError(() => connect(options).ask((client) => client.plans()));
  if (fromAgent !== null) return fromAgent;
  const stored = fromDisk(localPlansDirectory);
  if (stored === null) return null;
  process.stderr.write(`showing the plans that are saved in ${localPlansDirectory}\n\n`);
  exitWith(exit.ok);
  return stored;
}

function fromDisk(directory: string): PlansView | null {
  const stored = readStoredPlans(directory);
  return (
    stored && {
      ...stored,
      stuck: "these plans were read from disk, and the agents may not respond to the commands in them",
    }
  );
}
