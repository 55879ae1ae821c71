/** The Prometheus text format, for the metrics of agents and edges. */

export type MetricLabels = Readonly<Record<string, string | number>>;

/** Formats labels as in `{region="west"}`, without the braces. Returns an empty string if there are no labels. */
export function labelText(labels: MetricLabels): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${String(value).replace(/[\\"\n]/g, escapeLabel)}"`)
    .join(",");
}

function escapeLabel(character: string): string {
  return character === "\n" ? "\\n" : `\\${character}`;
}

/** The lines that introduce a metric. */
export function metricHead(name: string, kind: string, help: string | undefined): readonly string[] {
  const type = `# TYPE ${name} ${kind}`;
  return help === undefined ? [type] : [`# HELP ${name} ${help}`, type];
}

/** One value; `labels` as `labelText` writes them. */
export function metricLine(name: string, labels: string, value: number): string {
  return `${name}${labels === "" ? "" : `{${labels}}`} ${value}`;
}
