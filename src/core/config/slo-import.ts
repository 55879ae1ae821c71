/**
 * Reads documents of OpenSLO (https://github.com/OpenSLO/OpenSLO, version v1) into a topology.
 *
 * - Only a service's `objectives.availability` is imported. Anything else is reported, with its location.
 * - Only values change in the topology's text. Comments and layout stay.
 */
import { isMap, isNode, isScalar, isSeq, type Node } from "yaml";
import type { ServiceName } from "../model/id.ts";
import { type Problem, sortProblems } from "./decoding/problem.ts";
import { type ParsedText, type Range, readText } from "./decoding/read.ts";
import { repaired } from "./repair.ts";

export interface SloImport {
  /** The topology's text with the imported objectives. */
  readonly text: string;
  readonly taken: readonly {
    readonly service: ServiceName;
    readonly before: string;
    readonly availability: number;
  }[];
  /**
   * After an error, nothing is imported and `text` is unchanged. A warning names something that was skipped.
   */
  readonly problems: readonly Problem[];
}

interface Named {
  readonly text: string;
  readonly file: string;
}

/** `topology` must be valid. `slo` is the text to import. */
export function importOpenSlo(topology: Named, slo: Named): SloImport {
  const found = repaired<{ readonly kind: "valid"; readonly read: SloImport }>(slo.text, slo.file, (text) => {
    const read = readIn(topology, { ...slo, text });
    const { taken, problems } = read;
    return taken.length > 0 ? { kind: "valid", read } : { kind: "invalid", problems };
  });
  return found.kind === "valid" ? found.read : { text: topology.text, taken: [], problems: found.problems };
}

function readIn(topology: Named, slo: Named): SloImport {
  const reading = readText(slo.text, slo.file);
  const problems = [...reading.problems];
  if (problems.length > 0) return { text: topology.text, taken: [], problems };
  const known: Known = availabilitiesIn(readText(topology.text, topology.file));
  const wanted = new Map<ServiceName, Wanted>();
  const tell: Tell = (node, message, hint, severity = "warning") =>
    void problems.push({
      severity,
      file: slo.file,
      path: "",
      message,
      hint,
      related: [],
      ...reading.spanOf(rangeOf(node)),
    });
  for (const { content } of reading.documents)
    for (const document of isSeq(content) ? content.items : [content])
      if (isNode(document)) readDocument(document, known, wanted, tell);
  const taken = [...wanted].map(([service, { availability }]) => {
    const [from, to] = known.get(service) as Range;
    return { service, before: topology.text.slice(from, to), availability, from, to };
  });
  // Replace from the end, so that earlier offsets stay valid.
  const text = taken
    .toSorted((a, b) => b.from - a.from)
    .reduce(
      (all, { from, to, availability }) => all.slice(0, from) + shareText(availability) + all.slice(to),
      topology.text,
    );
  return {
    text,
    taken: taken.map(({ service, before, availability }) => ({ service, before, availability })),
    problems: sortProblems(problems),
  };
}

/**
 * The location of each service's availability. Null if it is behind an alias, which other services may share.
 */
type Known = ReadonlyMap<ServiceName, Range | null>;

interface Wanted {
  readonly availability: number;
  readonly node: Node;
}

type Tell = (node: Node, message: string, hint: string, severity?: Problem["severity"]) => void;

const instead: Readonly<Record<string, string>> = {
  AlertPolicy: '"holdfast config slo" generates the alert rules',
  AlertCondition: '"holdfast config slo" generates the alert rules',
  AlertNotificationTarget: "a document of the kind Notification defines who is notified",
  DataSource: "Holdfast counts requests at its own edges",
  SLI: "Holdfast counts requests at its own edges",
};

function readDocument(document: Node, known: Known, wanted: Map<ServiceName, Wanted>, tell: Tell): void {
  const version = at(document, "apiVersion");
  const kind = textOf(at(document, "kind"));
  if (textOf(version) !== "openslo/v1")
    return tell(
      version ?? document,
      `not read: ${textOf(version) || "no apiVersion"}`,
      'only "openslo/v1" is supported',
    );
  if (kind === "Service") return;
  if (kind !== "SLO")
    return tell(
      at(document, "kind") ?? document,
      `${kind || "a document"} is not imported`,
      instead[kind] ?? "",
    );
  const spec = at(document, "spec");
  const service = at(spec, "service");
  const name = textOf(service);
  if (!known.has(name))
    return tell(
      service ?? document,
      `the topology has no service ${name || "of this SLO"}`,
      `its services: ${[...known.keys()].join(", ") || "none"}`,
    );
  if (known.get(name) === null)
    return tell(
      service ?? document,
      `the objectives of ${name} are a YAML alias`,
      "write them out in the topology",
    );
  const method = at(spec, "budgetingMethod");
  if (method && textOf(method) !== "Occurrences")
    return tell(method, `${textOf(method)} is not imported`, "Holdfast counts requests: Occurrences");
  for (const objective of itemsOf(at(spec, "objectives"))) {
    const availability = availabilityOf(objective, spec, tell);
    if (availability === null) continue;
    const before = wanted.get(name);
    if (before !== undefined) {
      const looser = before.availability < availability ? before : { node: objective };
      tell(
        looser.node,
        `${name} has a stricter objective`,
        "a service has one objective, so the strictest is imported",
      );
    }
    if (before === undefined || before.availability < availability)
      wanted.set(name, { availability, node: objective });
  }
  tellRest(spec, tell);
}

/** Returns null, and reports why, if the objective is invalid or of another kind. */
function availabilityOf(objective: Node, spec: Node | undefined, tell: Tell): number | null {
  const threshold =
    at(objective, "op") ?? at(objective, "value") ?? at(spec, "indicator", "spec", "thresholdMetric");
  if (threshold) {
    tell(
      threshold,
      "an objective for a threshold is not imported",
      "for latency give a class of requests a latencyTarget (levels and classes of a service)",
    );
    return null;
  }
  const target = at(objective, "target");
  const percent = at(objective, "targetPercent");
  const given = target ?? percent;
  const value = Number(textOf(given) || Number.NaN);
  const share = target ? value : Number(`${value}e-2`);
  if (0 <= share && share < 1) return share;
  tell(given ?? objective, "no usable target", "target: 0 to below 1, or targetPercent: 0 to below 100");
  return null;
}

/** Reports the SLO-wide settings that Holdfast handles differently. */
function tellRest(spec: Node | undefined, tell: Tell): void {
  for (const window of itemsOf(at(spec, "timeWindow"))) {
    const isRolling = at(window, "isRolling");
    if (textOf(at(window, "duration")) !== "30d" || (isScalar(isRolling) && isRolling.value === false))
      tell(window, "this time window is not imported", "Holdfast's error budgets cover the last 30 days");
  }
  const indicator = at(spec, "indicator") ?? at(spec, "indicatorRef");
  if (indicator && !JSON.stringify(indicator).includes("holdfast_edge_requests_total"))
    tell(indicator, "this indicator is not imported", "Holdfast counts requests at its own edges");
  const policies = at(spec, "alertPolicies");
  if (itemsOf(policies).length > 0)
    tell(policies as Node, "alert policies are not imported", instead.AlertPolicy as string);
}

function availabilitiesIn({ documents }: ParsedText): Known {
  return new Map(
    documents
      .filter(({ content }) => textOf(at(content, "kind")) === "Service")
      .map(({ content }) => {
        const value = at(content, "spec", "objectives", "availability");
        return [textOf(at(content, "metadata", "name")), isScalar(value) ? rangeOf(value) : null];
      }),
  );
}

function at(node: Node | null | undefined, ...path: readonly string[]): Node | undefined {
  let found: unknown = node;
  for (const name of path) found = isMap(found) ? found.get(name, true) : undefined;
  return isNode(found) ? found : undefined;
}

function itemsOf(node: Node | undefined): readonly Node[] {
  return isSeq(node) ? node.items.filter(isNode) : [];
}

function textOf(node: Node | undefined): string {
  return isScalar<string | number | boolean | null>(node) ? String(node.value ?? "") : "";
}

function rangeOf({ range }: Node): Range {
  return range ? [range[0], range[1]] : [0, 1];
}

/** 0.9995 -> 99.95% */
function shareText(share: number): string {
  return `${Number((share * 100).toPrecision(12))}%`;
}
