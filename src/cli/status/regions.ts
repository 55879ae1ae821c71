/** The regions in `holdfast status`: their agents, drains, links and certificates. */

import { livenessOf, liveRegions } from "../../core/model/liveness.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { scopeViews } from "../../core/model/scope.ts";
import { isInMaintenance } from "../../core/model/shutdown-blockers.ts";
import type { RegionView, StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { describeRevocationList, revocationListAdvice } from "../../core/review/conditions/access.ts";
import { adviceOnSilent, describePendingRestart } from "../../core/review/conditions/regions.ts";
import { renewalOverdueMs } from "../../host/trust/credentials.ts";
import { describeDrain } from "../drains.ts";
import type { Paint } from "../output/paint.ts";
import { firstOf, rowLines } from "../output/rows.ts";
import { isAlreadyReported } from "./stated.ts";

export function regionLines(view: StatusView, paint: Paint): readonly string[] {
  const zones = view.regions.flatMap(({ hosts = [] }) => hosts.map(({ zone }) => `zone ${zone}`));
  const width = Math.max(9, ...zones.map(({ length }) => length + 1));
  const rows = view.regions.flatMap((region) => [
    {
      mark: `  ${markOf(region, paint)}`,
      name: region.name,
      text: `${(region.isWitness ? "witness" : region.state).padEnd(width)} ${region.hosts ? `${liveRegions(region.hosts).length} of ${region.hosts.length} hosts alive` : formatAgent(region)}`,
    },
    ...(region.hosts ?? []).map((host) => ({
      mark: `  ${markOf(host, paint)}`,
      name: `  ${host.name}`,
      text: `${`zone ${host.zone}`.padEnd(width)} ${formatAgent(host)}`,
    })),
  ]);
  const warnings = [
    ...scopeViews(view).flatMap(({ name, drains = [] }) =>
      drains.map((drain) => `${name}: ${describeDrain(drain)}`),
    ),
    ...hostViews(view)
      .filter(
        (region) =>
          livenessOf(region) === "silent" &&
          !isInMaintenance(region) &&
          !isAlreadyReported(view, adviceOnSilent(region)),
      )
      .map((region) => `${region.name}: ${adviceOnSilent(region)}`),
    ...hostViews(view).flatMap(({ name, awaits = {} }) =>
      Object.entries(awaits).map(([process, fields]) => describePendingRestart(name, process, fields)),
    ),
    ...(view.links ?? [])
      .filter(({ isBad, from, to }) => isBad && !isAlreadyReported(view, { key: `link/${from}/${to}` }))
      .map(
        ({ from, to, lostPercent }) =>
          `the link from ${from} to ${to} loses ${lostPercent} % of packets; both regions are up`,
      ),
  ];
  return [
    ...rowLines(rows),
    ...warnings.map((text) => `  ${paint("yellow", text)}`),
    ...certificateLines(view, paint),
  ];
}

function certificateLines(view: StatusView, paint: Paint): string[] {
  const { certificates = [], revocationLists = [] } = view;
  const lines: string[] = [];
  for (const { process, endsAt } of certificates) {
    const leftMs = endsAt - Date.now();
    const text = `the certificate of ${process} ${leftMs < 0 ? "has expired" : `expires in ${describeSpan(leftMs)}`}`;
    if (leftMs < renewalOverdueMs && !isAlreadyReported(view, text))
      lines.push(
        `  ${paint(leftMs < 0 ? "red" : "yellow", text)}; the process is running: see "holdfast security tls"`,
      );
  }
  for (const { authority, region, lateMs: leftMs } of revocationLists)
    if (leftMs !== undefined && !isAlreadyReported(view, describeRevocationList(authority, leftMs, region)))
      lines.push(
        `  ${paint(leftMs <= 0 ? "red" : "yellow", describeRevocationList(authority, leftMs, region))}; ${revocationListAdvice}`,
      );
  return lines;
}

function markOf(region: RegionView, paint: Paint): string {
  const life = livenessOf(region);
  if (life === "none") return paint("dim", "-");
  if (life === "heard") return paint("green", "●");
  return life === "late" || life === "hidden" ? paint("dim", "?") : paint("red", "×");
}

/** The agent of a region and what it observes. The last observations of a silent agent are outdated and not shown. */
function formatAgent(region: RegionView): string {
  const life = livenessOf(region);
  if (life === "none") return "no agent, no vote";
  if (life === "hidden") return "agent unknown, because the control store does not respond";
  if (life === "new") return "agent never started";
  const { beatMsAgo, sees, isAgeUnknown } = region;
  const seconds = `${isAgeUnknown ? "at least " : ""}${describeSpan(beatMsAgo ?? 0)}`;
  if (life === "silent") return `agent silent for ${seconds}`;
  if (life === "late") return `agent late, last heartbeat ${seconds} ago`;
  const bad = Object.entries(sees)
    .filter(([, observation]) => observation !== "up")
    .map(([target, observation]) => `${target} ${observation}`);
  return `agent alive, last heartbeat ${seconds} ago${bad.length > 0 ? `; reports ${firstOf(bad, 10)}` : ""}`;
}
