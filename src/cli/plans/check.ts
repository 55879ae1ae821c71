/** Asks each host about the steps of all plans, and prints which would fail. */

import { problemsIn } from "../../features/plans/decisions/problems.ts";
import { type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";

export async function checkPlans(name: string | undefined, options: ConnectOptions): Promise<void> {
  const connection = connect(options);
  const responses = await connection.askEach((client) => client.checkPlans());
  const checks = responses.flatMap(({ answer }) => answer ?? []);
  if (checks.length === 0)
    return reportError(
      `no agent answers: ${responses.map(({ because }) => because).join("; ")}`,
      exit.unreachable,
    );
  const isSelected = ({ plan }: { readonly plan: string }) =>
    name === undefined || plan === name || plan.startsWith(`${name} `);
  const all = checks.flatMap(({ steps }) => steps.filter(isSelected).map(({ plan }) => plan));
  if (name !== undefined && all.length === 0) return reportError(`there is no plan "${name}"`, exit.invalid);
  const problems = problemsIn(checks).filter(isSelected);
  const silent = responses.flatMap(({ region, answer }) => (answer === null ? [region] : []));
  if (options.json) process.stdout.write(`${JSON.stringify({ troubles: problems, silent }, null, 2)}\n`);
  else {
    for (const plan of new Set(all)) {
      const own = problems.filter((one) => one.plan === plan);
      process.stdout.write(`${own.length === 0 ? "✓" : "×"} ${plan}\n`);
      for (const { step, because } of own) process.stdout.write(`    ${step}: ${because}\n`);
    }
    if (silent.length > 0)
      process.stdout.write(`not checked, because their agents do not respond: ${silent.join(", ")}\n`);
  }
  if (problems.length > 0)
    reportError(
      `${problems.length} ${problems.length === 1 ? "step" : "steps"} would fail now`,
      exit.objectivesNotMet,
    );
}
