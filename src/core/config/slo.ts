/** Rules for Prometheus and documents of OpenSLO from the objectives of the services. */
import { stringify } from "yaml";
import type { Service, Topology } from "../model/topology.ts";

/** Share of failed requests in each window, as the alerts compare it. */
const windows = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"] as const;

/**
 * How fast the budget of 30 days is burnt. Two windows each: the long one shows that it matters, the short one that it still goes on.
 * At 14.4 two hours use a fortieth of it.
 */
const burns = [
  { factor: 14.4, long: "1h", short: "5m", severity: "critical" },
  { factor: 6, long: "6h", short: "30m", severity: "critical" },
  { factor: 3, long: "1d", short: "2h", severity: "warning" },
  { factor: 1, long: "3d", short: "6h", severity: "warning" },
] as const;

const failed = `holdfast_edge_requests_total{status="5xx"}`;
const all = "holdfast_edge_requests_total";

/** Services without traffic at an edge of ours have no series, and so no alerts. */
export function prometheusRules({ name, services }: Topology): string {
  const record = windows.map((window) => ({
    record: `holdfast:service_failed:ratio_rate${window}`,
    expr: `sum by (service) (rate(${failed}[${window}])) / sum by (service) (rate(${all}[${window}]))`,
  }));
  const alerts = services.filter(hasBudget).flatMap((service) =>
    burns.map(({ factor, long, short, severity }) => {
      const limit = digits(factor * (1 - service.objectives.availability));
      const over = (window: string) =>
        `holdfast:service_failed:ratio_rate${window}{service="${service.name}"} > ${limit}`;
      return {
        alert: "HoldfastErrorBudgetBurns",
        expr: `${over(long)} and ${over(short)}`,
        labels: { severity, topology: name, window: long },
        annotations: {
          summary: `${service.name} fails {{ $value | humanizePercentage }} of its requests, ${factor} times what its objective of ${percent(service)} % allows`,
        },
      };
    }),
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
            bad: source(`sum(holdfast_edge_requests_total{service="${service.name}",status="5xx"})`),
            total: source(`sum(holdfast_edge_requests_total{service="${service.name}"})`),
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

function percent({ objectives }: Service): number {
  return digits(objectives.availability * 100);
}

/** Without the rest of a binary fraction. */
function digits(value: number): number {
  return Number(value.toPrecision(6));
}
