/**
 * Starts and follows plans, and submits operators' responses. Agents continue a plan even if this command
 * exits.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { RunResponse, RunStepView, RunView } from "../../core/model/run.ts";
import { runText, stepText } from "../../features/plans/decisions/run-view.ts";
import { userName } from "../../host/accounts.ts";
import { type Connection, type ConnectOptions, connect, nullWhilePending } from "../connect.ts";
import { type ExitCode, exit, exitWith, reportError } from "../exit.ts";
import { orReportError } from "../failure.ts";
import { promptUser } from "../input/prompt.ts";
import { onInterrupt } from "../operations.ts";
import { canAsk } from "../setup/questions.ts";
import { iso } from "./show.ts";

export interface RunOptions extends ConnectOptions {
  readonly planned?: boolean;
  readonly unplanned?: boolean;
  readonly reason?: string;
  readonly wait: boolean;
}

const pollEveryMs = 500;

const exitCodes: Readonly<Record<string, ExitCode>> = {
  done: exit.ok,
  "with-exceptions": exit.objectivesNotMet,
};

export async function startPlan(plan: string, options: RunOptions): Promise<void> {
  const { reason: why = "", planned, unplanned } = options;
  if (planned && unplanned) return reportError("give either --planned or --unplanned", exit.usage);
  const connection = connect(options);
  const now = planned ? "planned" : unplanned ? "unplanned" : undefined;
  const key = randomUUID();
  const run = await connection.ask((client) => client.startRun({ plan, now, by: userName(), why }, key));
  if (!options.wait) return printRun(run, options.json === true);
  if (!options.json)
    process.stdout.write(
      `${plan} has begun (${run.id}). Ctrl-C does not stop it, "holdfast plan answer ${run.id} stop" does\n`,
    );
  using _ = onInterrupt(`the agents continue the plan. To stop it: holdfast plan answer ${run.id} stop`);
  await follow(connection, run, options.json === true);
}

/** Follows the run until it finishes, or needs input that cannot be prompted for. */
async function follow(connection: Connection, first: RunView, isJson: boolean): Promise<void> {
  const printed = new Map<string, string>();
  for (let run = first; ; await sleep(pollEveryMs)) {
    const all = await nullWhilePending(connection.ask((client) => client.runs()));
    run = all?.find(({ id }) => id === first.id) ?? run;
    for (const step of run.steps) {
      const text = step.state === "open" ? "" : `${step.id}: ${stepText(step)}`;
      if (text === "" || printed.get(step.id) === text) continue;
      printed.set(step.id, text);
      if (!isJson) process.stdout.write(`${text}\n`);
    }
    if (run.ended !== null) {
      if (isJson) process.stdout.write(`${JSON.stringify(run, null, 2)}\n`);
      return reportResult(run, isJson);
    }
    const waitingStep = run.steps.find(({ answers }) => answers.length > 0);
    if (!waitingStep) continue;
    if (isJson || !canAsk()) {
      if (isJson) process.stdout.write(`${JSON.stringify(run, null, 2)}\n`);
      return reportError(
        `the plan waits for an operator: holdfast plan answer ${run.id} ${waitingStep.answers.join("|")} --step ${waitingStep.id}`,
        exit.unknown,
      );
    }
    if (!(await promptForStep(connection, run, waitingStep))) return exitWith(exit.interrupted);
  }
}

/** Returns false if the user cancelled the prompt. */
async function promptForStep(connection: Connection, run: RunView, step: RunStepView): Promise<boolean> {
  if (step.command !== "") process.stderr.write(`  by hand: ${step.command}\n`);
  const input = await promptUser(`  ${step.answers.join(", ")}? `);
  if (input === null) return false;
  const answer = step.answers.find((one) => one === input.toLowerCase());
  if (answer === undefined) return true;
  const why = answer === "skip" || answer === "undo" || answer === "stop" ? await promptUser("  why? ") : "";
  if (why === null) return false;
  const key = randomUUID();
  await orReportError(async () => {
    await connection.ask((client) =>
      client.answerRun(run.id, { step: step.id, answer, by: userName(), why }, key),
    );
  });
  return true;
}

function reportResult({ plan, ended }: RunView, isJson: boolean): void {
  const code = exitCodes[ended?.how ?? ""] ?? exit.failed;
  const text = `${plan} has finished: ${ended?.because}`;
  if (code !== exit.ok) return reportError(text, code);
  if (!isJson) process.stdout.write(`${text}\n`);
}

export async function listRuns(id: string | undefined, options: ConnectOptions): Promise<void> {
  const connection = connect(options);
  const all = await connection.ask((client) => client.runs());
  if (id !== undefined) {
    const found = all.find((run) => run.id === id);
    if (!found) return reportError(`there is no run ${id}; "holdfast plan runs" lists them`, exit.invalid);
    return printRun(found, options.json === true);
  }
  if (options.json) return void process.stdout.write(`${JSON.stringify(all, null, 2)}\n`);
  if (all.length === 0) return void process.stdout.write("no plan was started yet\n");
  for (const { id: name, plan, at, by, ended, steps } of all) {
    const waitingCount = steps.filter(({ answers }) => answers.length > 0).length;
    const state = ended?.how ?? (waitingCount > 0 ? "waits for an operator" : "under way");
    process.stdout.write(`${iso(at)}  ${name.padEnd(28)} ${plan}, begun by ${by} (${state})\n`);
  }
}

export async function answerRun(
  id: string,
  answer: RunResponse,
  options: ConnectOptions & { readonly step?: string; readonly reason?: string; readonly json?: boolean },
): Promise<void> {
  const connection = connect(options);
  const { step, reason: why = "" } = options;
  const body = { step, answer, by: userName(), why };
  const key = randomUUID();
  printRun(await connection.ask((client) => client.answerRun(id, body, key)), options.json === true);
}

function printRun(run: RunView, isJson: boolean): void {
  process.stdout.write(isJson ? `${JSON.stringify(run, null, 2)}\n` : runText(run, iso));
}
