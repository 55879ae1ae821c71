/** The text of `holdfast status`: a verdict, the table of members, what to do, and then the details. */

import { withAdvice } from "../../core/model/diagnostic.ts";
import { withoutColonChain } from "../../core/model/primitives/colons.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { forTerminal } from "../../core/model/primitives/terminal-text.ts";
import { recentMs } from "../../core/model/review/outcomes.ts";
import { describeSilences } from "../../core/model/review/silence.ts";
import type { Todo } from "../../core/model/situation.ts";
import type { StatusView } from "../../core/model/status.ts";
import { causesOf } from "../../core/review/causes.ts";
import { conditionsOf } from "../../core/review/conditions.ts";
import { whatHappened } from "../../core/review/happened.ts";
import { operatorActionText } from "../../core/review/situation.ts";
import { verdictOf } from "../../core/review/verdict.ts";
import { operationLines } from "../operations.ts";
import type { Colour, Paint } from "../output/paint.ts";
import { describePartialUpgrade } from "../upgrade/versions.ts";
import { dataStoreLines, memberTable } from "./data-stores.ts";
import { outcomeLines } from "./outcomes.ts";
import { regionLines } from "./regions.ts";
import { serviceLines } from "./services.ts";
import { isAlreadyReported } from "./stated.ts";

export function statusText(given: StatusView, paint: Paint): string {
  const view = forTerminal(given);
  const titled = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : [paint("bold", title), ...lines];
  return blocksText([
    ...summaryBlocks(view, paint),
    titled(
      "In progress",
      operationLines(view).map((line) => `  ${line}`),
    ),
    titled(`Users, by entry region (last ${describeSpan(recentMs)})`, outcomeLines(view)),
    titled("Data stores", dataStoreLines(view, paint)),
    titled("Regions", regionLines(view, paint)),
    titled("Services", serviceLines(view, paint)),
    titled("Control plane", controlLines(view, paint)),
  ]);
}

/** The status without its details. */
export function statusSummary(view: StatusView, paint: Paint): string {
  return blocksText(summaryBlocks(view, paint));
}

function summaryBlocks(view: StatusView, paint: Paint): readonly (readonly string[])[] {
  return [
    [verdictLine(view, paint)],
    memberTable(view, paint),
    [view.servedBy].filter((line) => line !== ""),
    [...actionLines(view, paint), ...accessLines(view, paint)],
  ];
}

function blocksText(blocks: readonly (readonly string[])[]): string {
  return blocks
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(withoutColonChain).join("\n"))
    .join("\n\n");
}

const colours = {
  OK: "green",
  WARNING: "yellow",
  CRITICAL: "red",
  UNKNOWN: "yellow",
} as const satisfies Readonly<Record<string, Colour>>;

function verdictLine(view: StatusView, paint: Paint): string {
  const conditions = conditionsOf(view);
  const { tone, text, served } = view.account?.customers ?? verdictOf(view, conditions);
  const problems = causesOf(conditions).filter(({ severity }) => severity !== "notice").length;
  const hasProblem = tone !== "good" || problems > 0;
  const isUnknown = served !== "no" && (view.storeSeenMsAgo === null || (view.isStoreLost && tone === "bad"));
  const level = isUnknown ? "UNKNOWN" : tone === "bad" ? "CRITICAL" : hasProblem ? "WARNING" : "OK";
  const but =
    tone === "good" && hasProblem
      ? `, but ${problems === 1 ? "1 problem needs" : `${problems} problems need`} attention`
      : "";
  return `${paint(colours[level], paint("bold", `${level}:`))} ${[text + but, ...whatHappened(view)].join(". ")}`;
}

/** For the on-call engineer: what to do now, and what can wait. */
function actionLines(view: StatusView, paint: Paint): readonly string[] {
  if (view.account === undefined) return [];
  const { you, now, byItself, byMorning, until } = view.account;
  if (now.length + byItself.length + byMorning.length === 0) return [];
  return [
    paint(you === "act" ? "red" : "yellow", operatorActionText(view, you)),
    ...labelled("do now", linesOf(now)),
    ...labelled("automatic", byItself),
    ...labelled("by morning", linesOf(byMorning)),
    ...labelled("risk", until ? [until] : []),
  ];
}

/** `accessLines` states the omitted ones, with their deadlines. */
function linesOf(tasks: readonly Todo[]): readonly string[] {
  return tasks
    .filter(({ key }) => !/^(emergency-access|second-person|plan-asks)\//.test(key))
    .map(withAdvice);
}

function labelled(label: string, lines: readonly string[]): readonly string[] {
  return lines.map((line, at) => `  ${(at === 0 ? label : "").padEnd(14)} ${line}`);
}

/** What other operators are doing: plan runs, silences, break-glass access, and actions that wait for approval. */
function accessLines(
  {
    breakGlass = [],
    closedBreakGlass = [],
    proposals = [],
    runs = [],
    silences = [],
    saidAt = 0,
  }: StatusView,
  paint: Paint,
): string[] {
  const time = (at: number) => new Date(at).toISOString();
  return [
    ...runs.map(({ id, plan, by, asks: [first] }) =>
      first === undefined
        ? `the plan ${plan}, started by ${by}, is running; "holdfast plan runs ${id}"`
        : `${paint("yellow", `the plan ${plan} waits for an operator:`)} ${first}; "holdfast plan runs ${id}"`,
    ),
    ...describeSilences({ silences, saidAt }).map((text) => paint("yellow", text)),
    ...breakGlass.map(
      ({ by, why, until }) =>
        `${paint("red", `${by} has emergency admin access until ${time(until)}:`)} ${why}`,
    ),
    ...closedBreakGlass.map(({ by, why }) => `${by} had emergency admin access until just now: ${why}`),
    ...proposals.map(
      ({ id, act, on, by, why, until }) =>
        `${paint("yellow", "waits for a second user:")} ${act}${on.dataStore ? ` of ${on.dataStore}` : ""}, requested by ${by}${why && `: ${why}`}; "holdfast auth confirm ${id}" until ${time(until)}`,
    ),
  ];
}

function controlLines(view: StatusView, paint: Paint): readonly string[] {
  const { routing, unpublished } = view;
  const halfDone = describePartialUpgrade(
    view.regions.map(({ name, version = null, beside = {} }) => ({ region: name, agent: version, beside })),
  );
  return [
    ...labelled("control store", [formatStore(view, paint)]),
    ...labelled("failover", [`mode ${view.mode}, lease ${view.profile}${formatFittedLeases(view)}`]),
    ...labelled("routing table", [
      routing ? `generation ${routing.generation} (${routing.because})` : "none yet",
      ...(unpublished && !isAlreadyReported(view, unpublished)
        ? [`${paint("red", "the newest routing table is not published:")} ${unpublished}`]
        : []),
    ]),
    ...labelled("topology", topologyLines(view, paint)),
    ...labelled("versions", halfDone ? [paint("yellow", halfDone)] : []),
    ...labelled("reported by", [`the agent of ${view.region}`]),
  ];
}

function formatStore({ storeSeenMsAgo, isStoreLost }: StatusView, paint: Paint): string {
  if (storeSeenMsAgo === null) return "never reached";
  const span = describeSpan(storeSeenMsAgo);
  return isStoreLost ? paint("red", `no response for ${span}`) : `responded ${span} ago`;
}

function formatFittedLeases({ dataStores }: StatusView): string {
  const all = dataStores.flatMap(({ name, fitted }) =>
    fitted
      ? [`${dataStores.length > 1 ? `${name} ` : ""}${describeSpan(fitted.leaseMs)}: ${fitted.because}`]
      : [],
  );
  return all.length === 0 ? "" : ` (${all.join("; ")})`;
}

function topologyLines({ inForce, region }: StatusView, paint: Paint): readonly string[] {
  if (!inForce) return [];
  const { source, number, onItsWay, others } = inForce;
  const differs = `${others.join(" and ")} ${others.length === 1 ? "runs" : "run"} a different topology than ${region}: see "holdfast config diff --running"`;
  const warning = onItsWay || (others.length > 0 && differs);
  return [
    source === "applied" ? `number ${number} (applied)` : "from the agent's file",
    ...(warning ? [paint("yellow", warning)] : []),
  ];
}
