/** `holdfast incident review`: an incident's review from the evidence of all regions, with notes, actions and roles. */
import { randomUUID } from "node:crypto";
import type { Command } from "commander";
import type { ReviewBody } from "../../core/model/review/review.ts";
import { reviewMarkdown } from "../../core/review/review.ts";
import { describeBudget, describeSpread } from "../../core/review/trends.ts";
import { userName } from "../../host/accounts.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { columns } from "../output/columns.ts";

interface Options extends ConnectOptions {
  readonly note?: string;
  readonly action?: string;
  readonly owner?: string;
  readonly due?: string;
  readonly done?: string;
  readonly how?: string;
  readonly role?: string;
  readonly person?: string;
  readonly html?: string;
  readonly trends?: boolean;
  readonly openActions?: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "review")
    .description("print the review of an incident as Markdown, or add to it")
    .argument("[id]", 'id from "holdfast incident list"; not needed with --trends or --open-actions')
    .option("--note <text>", "add a note")
    .option("--action <text>", "add a follow-up action that would have shortened or prevented the incident")
    .option("--owner <name>", "with --action: its owner; default: you")
    .option("--due <date>", "with --action: its due date, such as 2027-01-31")
    .option("--done <n>", "mark action n as done")
    .option(
      "--how <text>",
      "with --done: evidence that the action is done; to verify it, name a later drill that met its objectives, such as region-kill",
    )
    .option(
      "--role <name>",
      "take a role, such as lead, communication or scribe; 50 characters at most. A role has one holder: the user who got it last",
    )
    .option("--person <name>", "with --role: who gets it; default: you")
    .option("--html <file>", "write the review as one HTML page")
    .option(
      "--trends",
      "print incidents and drills of each month instead: how many, how long until they were detected, acknowledged and recovered, and the share of the error budget",
    )
    .option("--open-actions", "list the open and overdue actions of all incidents instead")
    .option("--json", "print the review, the trends or the actions as JSON")
    .action(run);
}

async function run(id: string | undefined, options: Options): Promise<void> {
  const { trends, openActions } = options;
  if (trends || openActions) {
    if (
      id !== undefined ||
      options.html !== undefined ||
      changeOf(options) !== null ||
      (trends && openActions)
    )
      return reportError(
        `${trends ? "--trends" : "--open-actions"} covers all incidents: use it alone, or with --json`,
        exit.usage,
      );
    return await (trends ? printTrends(options) : printActions(options));
  }
  if (id === undefined)
    return reportError('name an incident from "holdfast incident list", or use --trends', exit.usage);
  const change = changeOf(options);
  if (typeof change === "string") return reportError(change, exit.usage);
  const connection = connect(options);
  if (change !== null) {
    const key = randomUUID();
    await connection.ask((client) => client.changeReview(id, { ...change, by: userName() }, key));
    process.stdout.write("written down\n");
    return;
  }
  if (options.json || options.html === undefined)
    return await printReview(connection, id, options.json === true);
  const review = await connection.ask((client) => client.review(id));
  const { reviewPage } = await import("../output/review-page.ts");
  try {
    writeOutputFile(options.html, reviewPage(review));
  } catch (error) {
    reportError(`cannot write ${options.html}: ${(error as Error).message}`, exit.failed);
  }
}

export async function printReview(connection: Connection, id: string, isJson: boolean): Promise<void> {
  const review = await connection.ask((client) => client.review(id));
  const iso = (at: number) => `${new Date(at).toISOString().slice(0, 19)}Z`;
  process.stdout.write(`${isJson ? JSON.stringify(review, null, 2) : reviewMarkdown(review, iso)}\n`);
}

async function printActions(options: Options): Promise<void> {
  const actions = await connect(options).ask((client) => client.actions());
  if (options.json) return void process.stdout.write(`${JSON.stringify(actions, null, 2)}\n`);
  if (actions.length === 0) return void process.stdout.write("no review has an open action\n");
  const rows = actions.map(({ incident, number, due, isOverdue, owner, text }) => [
    incident,
    String(number),
    isOverdue ? `${due} (overdue)` : due || "-",
    owner,
    text.replace(/\s+/g, " "),
  ]);
  process.stdout.write(columns([["INCIDENT", "NUMBER", "DUE", "OWNER", "ACTION"], ...rows]));
}

async function printTrends(options: Options): Promise<void> {
  const connection = connect(options);
  const trends = await connection.ask((client) => client.trends());
  if (options.json) return void process.stdout.write(`${JSON.stringify(trends, null, 2)}\n`);
  if (trends.months.length === 0)
    return void process.stdout.write("no incident or drill has been recorded yet\n");
  const head = [
    "",
    "incidents",
    "detected",
    "acknowledged",
    "recovered",
    "budget used",
    "drills",
    "recovered in drills",
  ];
  const rows = trends.months.map(({ month, incidents, drills }) => [
    month,
    String(incidents.count),
    describeSpread(incidents.detected),
    describeSpread(incidents.acknowledged),
    describeSpread(incidents.recovered),
    describeBudget(incidents.budget),
    drills.missed > 0 ? `${drills.count}, ${drills.missed} missed` : String(drills.count),
    describeSpread(drills.recovered),
  ]);
  process.stdout.write(columns([head, ...rows]));
}

/** Returns the requested change, null if there is none, or an error message. */
function changeOf(options: Options): ReviewBody | string | null {
  const { note, action, owner, due, done, how, role, person } = options;
  if ([note, action, done, role].filter((one) => one !== undefined).length > 1)
    return "give one of --note, --action, --done and --role";
  if (role !== undefined) return { add: "role", role, person };
  if (person !== undefined) return "--person needs --role";
  if (note !== undefined) return { add: "note", text: note };
  if (action !== undefined)
    return { add: "action", text: action, owner: owner ?? userName(), due: due ?? "" };
  if (owner !== undefined || due !== undefined) return "--owner and --due need --action";
  if (done === undefined) return how === undefined ? null : "--how needs --done";
  const number = Number(done);
  if (!Number.isInteger(number) || number < 1) return `--done takes the number of an action, not ${done}`;
  return how === undefined
    ? "--done needs --how, with evidence that the action is done"
    : { add: "done", number, how };
}
