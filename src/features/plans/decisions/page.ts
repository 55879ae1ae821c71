/**
 * Renders a plan for operators: for a terminal, and as Markdown to print and follow when the CLI gets no
 * response.
 */

import type { PlanCase, PlanStepView, PlansView, PlanView } from "../../../core/model/plan.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import { markdownCode, markdownText } from "../../../core/model/primitives/markdown-text.ts";
import { terminalText } from "../../../core/model/primitives/terminal-text.ts";
import type { WallMs } from "../../../core/model/time.ts";

export function stepsIn({ steps }: PlanView, now: PlanCase): readonly PlanStepView[] {
  return steps.filter(({ only = now }) => only === now);
}

/** Whether its steps depend on whether the region responds. */
export function hasCases({ steps }: PlanView): boolean {
  return steps.some(({ only }) => only !== undefined);
}

/** Whether the step starts together with the previous one. */
function isBeside(step: PlanStepView, before: PlanStepView | undefined): boolean {
  return before !== undefined && step.after.join() === before.after.join();
}

export function pastDurationText({ took }: PlanStepView): string {
  if (took === null) return "not timed yet";
  return `${describeSpan(Math.round(took.medianMs))}${took.of > 1 ? `, median of ${took.of}` : ""}`;
}

export function caseText(now: PlanCase): string {
  return now === "planned" ? "the region answers" : "the region does not answer";
}

/** `iso` formats a timestamp. */
export function planText(
  view: PlansView,
  plan: PlanView,
  now: PlanCase,
  iso: (at: WallMs) => string,
): string {
  const steps = stepsIn(plan, now).flatMap((step, at, all) => [
    "",
    `${at + 1}. ${step.text}${isBeside(step, all[at - 1]) ? " (together with the step before)" : ""}${step.isDone ? " (already true)" : ""}`,
    ...(step.command === "" ? [] : `     ${step.command}`.split("\n")),
    `   done when  ${step.until}`,
    ...(step.undo === null ? [] : [`   undo       ${step.undo}`]),
    `   took       ${pastDurationText(step)}`,
    `   who        ${step.who.join(", ")}`,
    ...(step.problem === "" ? [] : [`   now        it would fail: ${step.problem}`]),
  ]);
  return [
    `${plan.name}${hasCases(plan) ? `, if ${caseText(now)}` : ""} (as ${view.region} saw it at ${iso(view.at)})`,
    ...plan.effects.map((effect) => `  - ${effect}`),
    ...(view.stuck === undefined
      ? []
      : ["", `${capital(view.stuck)}. If so, first:`, ...rescueSteps(view).map((step) => `  - ${step}`)]),
    ...steps,
    "",
  ]
    .map(terminalText)
    .join("\n");
}

export function planMarkdown(view: PlansView, plan: PlanView, iso: (at: WallMs) => string): string {
  const both = hasCases(plan);
  const cases = both ? (["planned", "unplanned"] as const) : ([plan.now] as const);
  return [
    `# ${markdownText(capital(plan.name))}`,
    "",
    `Topology ${view.topology}, as the agent of ${view.region} saw it at ${iso(view.at)}.`,
    "",
    ...plan.effects.map((effect) => `- ${markdownText(effect)}`),
    "",
    ...cases.flatMap((now) => [
      `## ${both ? `If ${caseText(now)}` : "Steps"}`,
      "",
      ...stepsIn(plan, now).flatMap(stepLines),
    ]),
    "## If no agent responds, or no region takes over",
    "",
    ...rescueSteps(view).map((step, at) => `${at + 1}. ${step}`),
    "",
    "## Hosts and directories",
    "",
    ...view.places.map(
      ({ region, hasVote, parts }) =>
        `- **${region}**${hasVote ? "" : " (no vote)"}: ${markdownText(parts.join("; ")) || "no Holdfast processes"}`,
    ),
    "",
  ].join("\n");
}

/** Returns the steps that make commands and failovers work again. */
export function rescueSteps(view: PlansView): readonly string[] {
  const voters = view.places.filter(({ hasVote }) => hasVote).length;
  return [
    "Log in on a host of any running region. Commands with `sudo` need no login at an identity provider there; if the shared token is restricted to processes, run `sudo holdfast auth break-glass --reason 'REASON'` first.",
    "`sudo holdfast status` asks all agents. `--agent REGION` asks one.",
    `A failover needs ${view.majority} of ${voters} agents, and the control store. Start what can be started on each host: \`sudo systemctl start holdfast-etcd holdfast-agent holdfast-fencer holdfast-edge\`.`,
    "If a host is lost for good, give a new one its address. `sudo holdfast invite REGION` on a running host prints the command to run on the new host. Never run two agents for one region.",
    "If the control store has lost its majority for good, power off the lost hosts, and run `sudo holdfast server store recover --dry-run` on a surviving one. It says what may be lost, and prints the command that continues there. See `docs/guide/etcd-recovery.md` in the package.",
  ];
}

function stepLines(step: PlanStepView, at: number, all: readonly PlanStepView[]): readonly string[] {
  return [
    `${at + 1}. [ ] **${markdownText(step.text)}**${isBeside(step, all[at - 1]) ? " (together with the step before)" : ""}${step.isDone ? " (already true when this was written)" : ""}`,
    "",
    ...(step.command === "" ? [] : [...markdownCode(step.command, "   "), ""]),
    `   - Done when ${markdownText(step.until)}.`,
    ...(step.undo === null ? [] : ["   - Undo:", ...markdownCode(step.undo, "     ")]),
    `   - Took: ${pastDurationText(step)}. May be done by: ${step.who.join(", ")}.`,
    ...(step.problem === ""
      ? []
      : [`   - This step would have failed when this page was generated: ${markdownText(step.problem)}.`]),
    "",
  ];
}

function capital(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}
