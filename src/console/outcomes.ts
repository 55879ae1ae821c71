/** What the users of one service or data store get in every region: charts, current figures and the remaining error budget. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { describeSize, describeSpan } from "../core/model/primitives/describe.ts";
import {
  errorsIn,
  type OutcomeBucket,
  type OutcomeHistory,
  recentMs,
  subjectId,
  totalIn,
} from "../core/model/review/outcomes.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import type { StatusView } from "../core/model/status.ts";
import {
  describeBudgetLeft,
  describeOutcomes,
  describeSubject,
  worstFirst,
} from "../core/review/outcomes/text.ts";
import { termsOf } from "./charts.ts";
import { agentNow, Heading, inputHandler, timeOf } from "./components.ts";
import { html } from "./html.ts";
import { mebibyte } from "./scale.ts";
import { type Line, type TimeAxis, TimeChart } from "./time-chart.ts";
import { useQuery } from "./use-query.ts";

interface Props {
  readonly view: StatusView;
  readonly recent: RecentView | null;
}

const laneOf = (index: number) => `lane-${index % 8}`;

/** Shows the subject that is worst off, until the operator selects one. */
export function Outcomes({ view, recent }: Props): VNode | null {
  const [selected, select] = useState("");
  const [minutes, setMinutes] = useState("15");
  const { subjects = [], unmeasured = [] } = view.outcomes ?? {};
  const subject = subjects.find((one) => subjectId(one) === selected) ?? worstFirst(subjects)[0];
  if (!subject) return null;
  const { kind, regions, budgetLeft } = subject;
  return html`<section class="card outcomes" aria-label="What users get">
    <div class="tools"><${Heading} title="What users get" />
      <select aria-label="Subject of the charts" value=${subjectId(subject)} onInput=${inputHandler(select)}>
        ${subjects.map((one) => html`<option key=${subjectId(one)} value=${subjectId(one)}>${describeSubject(one)}</option>`)}</select>
      <select aria-label="Period of the charts" value=${minutes} onInput=${inputHandler(setMinutes)}><option value="15">15 min</option><option value="60">1 h</option></select>
      ${budgetLeft !== null && html`<label class=${budgetLeft <= 0 ? "budget bad" : "budget"}>${describeBudgetLeft(budgetLeft)}<meter low="0.25" optimum="1" value=${Math.max(0, budgetLeft)}></meter></label>`}
    </div>
    <${Charts} view=${view} recent=${recent} id=${subjectId(subject)} noun=${kind === "sql" ? "Connections" : "Requests"} spanMs=${Number(minutes) * 60_000} />
    <p class="quiet">By entry region, in the last ${describeSpan(recentMs)}:</p>
    <ul class="legend">${view.regions.map(({ name, isWitness }, index) => {
      const now = regions.find(({ region }) => region === name);
      const otherwise = unmeasured.some(({ region }) => region === name) ? "unknown" : "none";
      if (isWitness && !now) return null;
      return html`<li key=${name} class="key"><i class=${laneOf(index)}></i><b>${name}</b> <span class=${now?.failing ? "bad" : ""}>${now ? describeOutcomes(now) : otherwise}</span></li>`;
    })}</ul>
  </section>`;
}

function Charts(
  props: Props & { readonly id: string; readonly noun: string; readonly spanMs: number },
): VNode {
  const { view, recent, id, noun, spanMs } = props;
  const history = useQuery<OutcomeHistory>(`/v1/outcomes/${id}`).answer;
  const { bucketMs = 1, regions = {} } = history ?? {};
  const samples = recent?.samples ?? [];
  const to = agentNow();
  const from = Math.max(to - spanMs, Math.min(to - 60_000, samples[0]?.at ?? to));
  const axis: TimeAxis = { from, to, marks: changesIn(view, samples).filter(({ at }) => from <= at) };
  const linesOf = (pointsOf: (region: string) => Line["points"]): readonly Line[] =>
    view.regions.map(({ name }, index) => ({
      name,
      lane: laneOf(index),
      points: pointsOf(name).filter(([, value]) => Number.isFinite(value)),
    }));
  const middleOf = ({ at }: OutcomeBucket) => Math.min(to, at + bucketMs / 2);
  const ratios = (of: (bucket: OutcomeBucket) => number) =>
    linesOf((region) => (regions[region] ?? []).map((one) => [middleOf(one), of(one)]));
  // The newest bucket is incomplete, and would look like a drop.
  const rates = linesOf((region) =>
    (regions[region] ?? []).slice(0, -1).map((one) => [middleOf(one), (1000 * totalIn(one)) / bucketMs]),
  );
  const rounded = (value: number) => String(Number(value.toPrecision(3)));
  const last = axis.marks.at(-1);
  return html`<div class="charts">
      <${TimeChart} title=${noun} axis=${axis} lines=${rates} topMin=${1} format=${(rate: number) => `${rounded(rate)}/s`} />
      <${TimeChart} title="Failures" axis=${axis} lines=${ratios((one) => (100 * errorsIn(one)) / totalIn(one))} topMin=${1} format=${(percent: number) => `${rounded(percent)} %`} />
      <${TimeChart} title="Mean latency" axis=${axis} lines=${ratios((one) => one.sumMs / (one.served + one.failed))} topMin=${10} format=${describeSpan} />
      <${TimeChart} title="Replication lag" axis=${axis} lines=${linesOf((region) => lagIn(region, view, samples))} topMin=${2 * mebibyte} unit=${mebibyte} format=${describeSize} />
    </div>
    ${last && html`<p class="quiet">Vertical lines mark changes of primary. At ${timeOf(last.at).slice(11)}, ${last.text}.</p>`}`;
}

function changesIn({ dataStores }: StatusView, samples: RecentView["samples"]): TimeAxis["marks"] {
  return dataStores
    .flatMap(({ name }) =>
      termsOf(samples, name)
        .filter(({ epoch }, index, terms) => epoch !== (terms[index - 1]?.epoch ?? epoch))
        .map(({ from, member }) => ({ at: from, text: `${member} took over ${name}` })),
    )
    .sort((a, b) => a.at - b.at);
}

/** The lag of the region's standby that is furthest behind. It is not finite where the region has none. */
function lagIn(region: string, { dataStores }: StatusView, samples: RecentView["samples"]): Line["points"] {
  const members = dataStores.flatMap((store) =>
    store.members.filter((member) => member.region === region).map(({ name }) => [store.name, name] as const),
  );
  return samples.map(({ at, stores }) => [
    at,
    Math.max(...members.flatMap(([store, member]) => stores[store]?.behind[member]?.bytes ?? [])),
  ]);
}
