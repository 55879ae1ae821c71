/**
 * The data planes beside this agent: which routing table each uses, how much traffic it serves, and what it
 * cannot do.
 */
import type { VNode } from "preact";
import type { StatusView } from "../core/model/status.ts";
import type { PlaneView, RoutersView } from "../core/model/traffic/data-plane.ts";
import { Card, StatusIcon, type Tone } from "./components.ts";
import { html } from "./html.ts";
import { Answer, useQuery } from "./use-query.ts";

type Counts = NonNullable<PlaneView["counts"]>;
/** Rates per second by name, largest first. */
type Rates = ReadonlyMap<string, number>;

const requests = (kind: "answered" | "failed") => (counts: Counts) =>
  Object.fromEntries(counts.requests.map((row) => [`${row.service} ${row.region}`, row[kind]]));

export function Traffic({ view }: { readonly view: StatusView }): VNode {
  const query = useQuery<RoutersView>("/v1/routers", true);
  const { answer: planes, before, sinceMs } = query;
  /** Over all data planes of the region. One that has started again since counts from zero. */
  const ratesOf = (read: (counts: Counts) => Readonly<Record<string, number>>): Rates => {
    const rates = new Map<string, number>();
    for (const { name, counts } of before ? (planes?.planes ?? []) : []) {
      const old = before?.planes.find((plane) => plane.name === name)?.counts;
      const earlier = old ? read(old) : {};
      for (const [key, count] of Object.entries(counts ? read(counts) : {})) {
        const more = count < (earlier[key] ?? 0) ? count : count - (earlier[key] ?? 0);
        if (more > 0) rates.set(key, (rates.get(key) ?? 0) + (1_000 * more) / sinceMs);
      }
    }
    return new Map([...rates].sort(([, a], [, b]) => b - a));
  };
  const reasons = [...ratesOf(({ errors = {} }) => errors)];
  const holding = (planes?.planes ?? []).reduce((sum, { counts }) => sum + (counts?.holding ?? 0), 0);
  const { routing, unpublished } = view;
  return html`<${Answer} query=${query}><${Card} title=${`Requests that arrive in ${view.region}`}>
      ${holding > 0 && html`<p class="warn-text">${holding} requests are held until writes are accepted again.</p>`}
      ${before ? html`<${Shares} answered=${ratesOf(requests("answered"))} failed=${ratesOf(requests("failed"))} />` : html`<p class="quiet">Measuring request rates\u2026</p>`}
      ${reasons.length > 0 && html`<p>Why requests fail: ${reasons.map(([code, rate], index) => html`${index > 0 && ", "}<code>${code}</code> ${figure(rate)} a second`)}</p>`}
    <//>
    <${Card} title=${`Edges and routers of ${view.region}`}>
      ${planes?.planes.length === 0 && html`<p class="quiet">This region has no edge and no other router.</p>`}
      <table class="rows"><tbody>${planes?.planes.map((plane) => html`<${Plane} key=${plane.name} plane=${plane} />`)}</tbody></table>
    <//><//>
    <${Card} title="Routing table">
      <p class="lead">${routing ? `Table ${routing.generation} (epoch ${routing.epoch}): ${routing.because}.` : "There is no routing table yet."}</p>
      <p class="quiet">It says which region serves which requests. Edges and routers follow the newest one that they have.</p>
      ${unpublished && html`<p class="bad">${unpublished}</p>`}
    <//>`;
}

function Shares({ answered, failed }: { readonly answered: Rates; readonly failed: Rates }): VNode {
  if (answered.size === 0) return html`<p class="quiet">None in the last seconds.</p>`;
  const most = Math.max(1, ...answered.values());
  return html`<table class="rows"><thead><tr><th>Service</th><th>Answered by</th><th class="n">Per second</th><th class="n">Failed</th></tr></thead>
    <tbody>${[...answered].map(([key, rate]) => {
      const [service, region] = key.split(" ");
      return html`<tr key=${key}><th>${service}</th>
        <td>${region === "none" ? "the edge itself" : region} <meter min="0" max=${most} value=${rate} aria-label=${`Share of ${region}`}></meter></td>
        <td class="n" data-name="per second">${figure(rate)}</td>
        <td class=${failed.has(key) ? "n bad" : "n"} data-name="failed">${figure(failed.get(key) ?? 0)}</td></tr>`;
    })}</tbody></table>`;
}

function figure(rate: number): string {
  return rate >= 10 || rate === 0 ? String(Math.round(rate)) : rate.toFixed(1);
}

const tones: Readonly<Record<PlaneView["state"], Tone>> = {
  current: "good",
  behind: "warn",
  drifted: "warn",
  refused: "bad",
  unreachable: "bad",
};

function Plane({ plane }: { readonly plane: PlaneView }): VNode {
  const { name, kind, state, table, because, drift, abilities } = plane;
  const missing = Object.entries(abilities).filter(([, { can }]) => can !== "yes");
  return html`<tr>
    <th><${StatusIcon} tone=${tones[state] ?? "quiet"} /> ${name}<br /><span class="quiet">${kind === "haproxy" ? "HAProxy" : kind}</span></th>
    <td>${state === "current" ? "uses the newest table" : `${state}: ${because}`}${table && html` <span class="quiet">(table ${table.generation})</span>`}
      ${drift.map((text) => html`<br /><span class="warn-text">${text}</span>`)}
      ${
        missing.length > 0 &&
        html`<details><summary>${missing.length} features that it supports partly or not at all</summary>
          <ul>${missing.map(([ability, { how }]) => html`<li><b>${ability}</b>: ${how}</li>`)}</ul></details>`
      }</td>
  </tr>`;
}
