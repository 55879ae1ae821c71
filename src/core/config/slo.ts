/** Rules for Prometheus and documents of OpenSLO from the objectives of the services. */

import { stringify } from "yaml";
import { burnWindows } from "../model/review/outcomes.ts";
import type { Service, Topology } from "../model/topology.ts";

const windows = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"] as const;
const failed = `holdfast_edge_requests_total{status="5xx"}`;
const abandoned = "holdfast_edge_abandoned_total";
const all = "holdfast_edge_requests_total";

/** The alerts follow the agents' burn rates, so that both page alike. The recorded ratios are for dashboards. */
export function prometheusRules({ name, services }: Topology): string {
  const record = windows.map((window) => ({
    record: `holdfast:service_failed:ratio_rate${window}`,
    expr: [failed, all]
      .map((series) => `sum by (service) (rate(${series}[${window}]) or rate(${abandoned}[${window}]))`)
      .join(" / "),
  }));
  const alerts = services
    .filter((service) => hasBudget(service) || service.objectives.latency)
    .flatMap((service) =>
      burnWindows.map(({ long, isUrgent }) => ({
        alert: "HoldfastErrorBudgetBurns",
        expr: `max by (service, objective) (holdfast_error_budget_burn_rate{service="${service.name}",window="${long}"})`,
        labels: { severity: isUrgent ? "critical" : "warning", topology: name, window: long },
        annotations: {
          summary: `${service.name} uses its {{ $labels.objective }} budget {{ $value | humanize }} times as fast as its objective allows`,
        },
      })),
    );
  return stringify(
    {
      groups: [
        { name: `holdfast-slo-${name}`, rules: record },
        { name: `holdfast-budget-${name}`, rules: alerts },
      ],
    },
    { lineWidth: 0 },
  );
}

/** https://github.com/OpenSLO/OpenSLO, version v1, which has no target of 100 %. */
export function openSlo({ services }: Topology): string {
  const documents = services.filter(hasBudget).map((service) => ({
    apiVersion: "openslo/v1",
    kind: "SLO",
    metadata: { name: `${service.name}-availability` },
    spec: {
      description: `Requests to ${service.name} that do not fail`,
      service: service.name,
      indicator: {
        metadata: { name: `${service.name}-requests` },
        spec: {
          ratioMetric: {
            counter: true,
            bad: source(
              `sum(holdfast_edge_requests_total{service="${service.name}",status="5xx"} or ${abandoned}{service="${service.name}"})`,
            ),
            total: source(
              `sum(holdfast_edge_requests_total{service="${service.name}"} or ${abandoned}{service="${service.name}"})`,
            ),
          },
        },
      },
      timeWindow: [{ duration: "30d", isRolling: true }],
      budgetingMethod: "Occurrences",
      objectives: [{ displayName: "Availability", target: service.objectives.availability }],
    },
  }));
  return documents.map((document) => stringify(document, { lineWidth: 0 })).join("---\n");
}

function source(query: string) {
  return { metricSource: { type: "Prometheus", spec: { query } } };
}

/** An objective of 100 % has no budget, and every failure would be an alert. */
function hasBudget({ objectives }: Service): boolean {
  return objectives.availability < 1;
}
