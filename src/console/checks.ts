/**
 * A service's periodic checks, each with its last day of results: synthetic checks and external dependencies.
 */
import type { VNode } from "preact";
import { describeSpan } from "../core/model/primitives/describe.ts";
import type { CheckSlot, CheckView, DependencyView } from "../core/model/review/checks.ts";
import type { SyntheticCheckView } from "../core/model/status.ts";
import { StatusIcon } from "./components.ts";
import { html } from "./html.ts";

export function Checks(props: {
  readonly journeys: readonly SyntheticCheckView[];
  readonly dependencies: readonly DependencyView[];
  /** The history of this service's checks. */
  readonly history: readonly CheckView[];
}): VNode | null {
  const { journeys, dependencies, history } = props;
  if (journeys.length + dependencies.length === 0) return null;
  const slotsOf = (kind: CheckView["kind"], name: string) =>
    history.find((check) => check.kind === kind && check.name === name)?.slots ?? [];
  return html`<ul class="checks">
    ${journeys.map(
      ({ name, tookMs, failed, problem }) =>
        html`<${Check} key=${`journey ${name}`} what=${`journey ${name}`} failed=${failed} slots=${slotsOf("journey", name)}
          text=${failed > 0 ? `fails: ${problem}` : `passes in ${describeSpan(tookMs)}`} />`,
    )}
    ${dependencies.map(
      (one) =>
        html`<${Check} key=${`dependency ${one.name}`} what=${`needs ${one.name}`} failed=${one.failed} slots=${slotsOf("dependency", one.name)}
          text=${textOf(one)} />`,
    )}
  </ul>`;
}

const dayMs = 86_400_000;

function textOf({ tookMs, failed, problem, at, certificateEndsAt }: DependencyView): string {
  if (failed > 0) return `does not answer: ${problem}`;
  const days = certificateEndsAt === null ? null : Math.floor((certificateEndsAt - at) / dayMs);
  const certificate =
    days === null ? "" : `, its certificate expires in ${days === 1 ? "1 day" : `${days} days`}`;
  return `answers in ${describeSpan(tookMs)}${certificate}`;
}

function Check(props: {
  readonly what: string;
  readonly text: string;
  readonly failed: number;
  readonly slots: readonly CheckSlot[];
}): VNode {
  const { what, text, failed, slots } = props;
  return html`<li><${StatusIcon} tone=${failed > 0 ? "bad" : "good"} />
    <span><b>${what}</b> <span class=${failed > 0 ? "bad" : "quiet"}>${text}</span></span>
    ${slots.length > 0 && html`<${Day} slots=${slots} />`}</li>`;
}

const slotMs = 300_000;
const slotsInDay = 288;
const height = 16;

/** A line for what passed, and a column for each five minutes with a failure. */
function Day({ slots }: { readonly slots: readonly CheckSlot[] }): VNode {
  const last = slots.at(-1)?.at ?? 0;
  const x = (at: number) => slotsInDay - 1 - Math.round((last - at) / slotMs);
  const runs = slots.reduce((sum, slot) => sum + slot.runs, 0);
  const failed = slots.reduce((sum, slot) => sum + slot.failed, 0);
  const slowest = Math.max(...slots.map(({ slowestMs }) => slowestMs));
  const summary = `${failed} of ${runs} failed in the last day; the slowest took ${describeSpan(slowest)}`;
  const columns = (isBad: boolean, top: number) =>
    slots
      .filter((slot) => slot.failed > 0 === isBad)
      .map(({ at }) => `M${x(at)} ${top}h1V${height}h-1z`)
      .join("");
  return html`<svg class="day" viewBox=${`0 0 ${slotsInDay} ${height}`} preserveAspectRatio="none" role="img" aria-label=${summary}>
    <title>${summary}</title>
    <path class="ground" d=${`M0 ${height - 3}h${slotsInDay}v3h-${slotsInDay}z`} />
    <path class="passed" d=${columns(false, height - 3)} /><path class="failed" d=${columns(true, 0)} /></svg>`;
}
