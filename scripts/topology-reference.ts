/** Writes `docs/reference/topology.md` from the shapes, so that the reference has exactly the fields of the language. */
import { findingCodes } from "../src/core/config/analysis/finding.ts";
import { describeShape, type Field, type Fields, type Shape } from "../src/core/config/decoding/shape.ts";
import { apiVersion, kindNames, kinds } from "../src/core/config/language.ts";

export function referencePage(): string {
  return `${[
    "# holdfast.yaml, field by field",
    "<!-- Written by test/core/config/reference.test.ts from src/core/config/language.ts: run it with UPDATE=1 after a change there. -->",
    introduction,
    ...kindNames.flatMap(kindSection),
    findings(),
  ].join("\n\n")}\n`;
}

const introduction = `One file describes one topology, as YAML documents separated by \`---\`. Each has
\`apiVersion: ${apiVersion}\`, a \`kind\`, a \`metadata.name\` and a \`spec\`. Order matters in two places: the order of the
Regions is the failover plan, and the order of a DataStore's members is the order of preference.

See [configuration](../guide/configuration.md) for the commands that check a file, and for examples.

| notation | means | such as |
|---|---|---|
| name | lower-case letters, digits, hyphens; 63 at most | \`eu-west\` |
| duration | a number with \`ms\`, \`s\`, \`m\`, \`h\` or \`d\`, also several, also in words; never without a unit | \`1500ms\`, \`8s\`, \`1m30s\`, \`5 min\` |
| share | per cent, or 0 to 1 | \`99.99%\`, \`0.9999\` |
| \`host:port\` | host name, IPv4, or IPv6 in brackets | \`10.1.0.5:7400\`, \`[::1]:7400\` |
| path | absolute, or relative to the directory of the file; \`~\` and \`$HOME\` are not expanded | \`./data/pg-west\` |

The file is UTF-8 text, or UTF-16 with a byte-order mark, as Notepad and PowerShell save it. Unknown keys are errors. Names must be unique in the file,
listeners and data directories on their host: each host may have an edge on \`0.0.0.0:8080\`. Regions share a host if their agents
have the same host in their addresses; with the embedded store, all regions share one. YAML anchors and merge
keys (\`<<\`) are allowed.`;

function kindSection(name: (typeof kindNames)[number]): readonly string[] {
  const { doc, spec } = kinds[name];
  const rows = mergedRows(fieldRows(spec.fields, "spec"));
  return [
    `## ${name}`,
    doc,
    ["| field | takes | default | meaning |", "|---|---|---|---|", ...rows].join("\n"),
  ];
}

interface Row {
  readonly path: string;
  readonly cells: string;
}

/** An object that occurs in several places, such as a condition of a plan, is described once, under all its paths. */
function mergedRows(rows: readonly Row[]): readonly string[] {
  const paths = new Map<string, { readonly cells: string; readonly paths: string[] }>();
  for (const { path, cells } of rows) {
    const key = `${path.split(".").slice(-2).join(".")} ${cells}`;
    const merged = paths.get(key) ?? { cells, paths: [] };
    merged.paths.push(`\`${path}\``);
    paths.set(key, merged);
  }
  return [...paths.values()].map((merged) => `| ${merged.paths.join(", ")} | ${merged.cells} |`);
}

/** One row per field, in the order of the language. `[]` stands for each element, `*` for each key. */
function fieldRows(fields: Fields, above: string): readonly Row[] {
  return Object.entries(fields).flatMap(([key, field]) => {
    const path = `${above}.${key}`;
    return [row(path, field), ...rowsBelow(field.shape, path)];
  });
}

function rowsBelow(shape: Shape, path: string): readonly Row[] {
  if (shape.kind === "object") return fieldRows(shape.fields, path);
  if (shape.kind === "list") return rowsBelow(shape.of, `${path}[]`);
  if (shape.kind === "map") return rowsBelow(shape.of, `${path}.*`);
  if (shape.kind !== "variant") return [];
  return Object.entries(shape.cases).flatMap(([key, value]) => fieldRows(value.fields, `${path}.${key}`));
}

function row(path: string, { shape, doc, need }: Field): Row {
  const standing =
    typeof need === "object" ? `\`${need.byDefault}\`` : need === "required" ? "required" : "none";
  return { path, cells: `${takes(shape)} | ${standing} | ${doc}` };
}

function takes(shape: Shape): string {
  return describeShape(shape).replaceAll("|", "\\|");
}

function findings(): string {
  const rows = Object.entries(findingCodes).map(([code, meaning]) => `| \`${code}\` | ${meaning} |`);
  return [
    "## Findings of `holdfast config check`",
    ["| code | meaning |", "|---|---|", ...rows].join("\n"),
  ].join("\n\n");
}
