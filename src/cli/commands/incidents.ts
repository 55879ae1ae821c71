/** `holdfast incident list`: list failovers, switchovers and degradations, or show one in detail. */

import type { Command } from "commander";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { groupIncidents, type IncidentSummary } from "../../core/model/review/incident-list.ts";
import type { RunView } from "../../core/model/run.ts";
import type { Degradation } from "../../core/model/traffic/degradation.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import { incidentDurations, statusText, titleOf } from "../../core/review/incident.ts";
import { runText } from "../../features/plans/decisions/run-view.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { iso } from "../plans/show.ts";
import { printReview } from "./review.ts";

export function register(program: Command): void {
  agentCommand(program, "list")
    .description(
      "list changes of primary and degradations, or show one with its cause and the time of each step",
    )
    .argument("[id]", "id of one incident, to show its details")
    .option("--json", "print as JSON")
    .action(async (id: string | undefined, options: ConnectOptions) => {
      const connection = connect(options);
      // All that is known about an alert is in its review.
      if (id !== undefined && /^alarm-\d{10}$/.test(id))
        return await printReview(connection, id, options.json === true);
      const response = await connection.ask((client) =>
        id === undefined ? client.incidents() : client.incident(id),
      );
      if (options.json) return void process.stdout.write(`${JSON.stringify(response, null, 2)}\n`);
      process.stdout.write(
        id === undefined
          ? list(response as readonly IncidentSummary[])
          : formatIncident(response as IncidentRecord | Degradation | RunView),
      );
    });
}

function list(incidents: readonly IncidentSummary[]): string {
  if (incidents.length === 0) return "no incidents\n";
  const line = ({ id, title, beganAt, status, partOf }: IncidentSummary) => {
    const until =
      id.startsWith("alarm-") && status === "stands" ? " until two minutes pass without a problem" : "";
    return `${beganAt}  ${id.padEnd(20)} ${title} (${statusText(status)}${until})${partOf ? `, part of ${partOf}` : ""}\n`;
  };
  return groupIncidents(incidents)
    .flatMap((one) => [one, ...one.changes].map(line))
    .join("");
}

/** The label of a change's first span. A planned change has no detection phase. */
const firstSpans: Partial<Record<IncidentRecord["kind"], string>> = {
  bootstrap: "waited  ",
  failover: "detected",
};

function formatIncident(incident: IncidentRecord | Degradation | RunView): string {
  const paint = paintFor(process.stdout);
  if (incident.kind === "run") return runText(incident, iso);
  if (incident.kind === "degradation") return formatDegradation(incident, paint);
  const spans = incidentDurations(incident.chronicle);
  const ms = (span: number | null) => (span === null ? "not reached" : `${Math.round(span)} ms`);
  const lines = [
    paint(
      "bold",
      `${titleOf(incident)}, epoch ${incident.epochBefore} -> ${incident.epoch} (${statusText(incident.status)})`,
    ),
    `  began     around ${new Date(incident.impactAt).toISOString()}; recorded by ${incident.writtenBy}`,
    `  cause     ${incident.because}`,
    `  ${firstSpans[incident.kind] ?? "handover"}  ${spans.ttdMs === null ? "not known" : ms(spans.ttdMs)}; writable ${ms(spans.writableMs)}; validated ${ms(spans.recoveryMs)}; the first commits waited for ${incident.redundancy} standby(s)`,
    ...incident.steps.map(
      ({ at, name, outcome, because }) =>
        `  ${String(Math.round(at)).padStart(7)} ms  ${name} ${outcome}${because ? `: ${because}` : ""}`,
    ),
  ];
  return `${lines.join("\n")}\n`;
}

function formatDegradation({ service, level, by, why, at, forMs, ended }: Degradation, paint: Paint): string {
  const planned = forMs === 0 ? "with no end set" : `for ${describeSpan(forMs)}`;
  const end = ended === null ? "still in force" : `${new Date(ended.at).toISOString()}: ${ended.because}`;
  return `${[
    paint("bold", `${service} degraded to level ${level} (${ended === null ? "in force" : "ended"})`),
    `  ordered   ${new Date(at).toISOString()} by ${by}, ${planned}`,
    `  reason    ${why || "none given"}`,
    `  ended     ${end}`,
  ].join("\n")}\n`;
}
