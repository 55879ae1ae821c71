/** Formats the differences between two topologies. */
import { parseAllDocuments, stringify } from "yaml";
import type { Change } from "../../core/config/diff.ts";
import { formatDuration } from "../../core/model/primitives/describe.ts";
import { terminalText } from "../../core/model/primitives/terminal-text.ts";
import type { Colour, Paint } from "./paint.ts";

const marks: Readonly<Record<Change["kind"], readonly [mark: string, ink: Colour]>> = {
  added: ["+", "green"],
  removed: ["-", "red"],
  changed: ["~", "yellow"],
  reordered: ["~", "yellow"],
};

/** Lists each change with its warning, then the totals. `text` is the new topology file. */
export function changeLines(changes: readonly Change[], paint: Paint, text: string): readonly string[] {
  const resources = changes.some(({ kind }) => kind === "added")
    ? resourcesIn(text)
    : new Map<string, object>();
  const lines = changes.flatMap((change) => {
    const [mark, colour] = marks[change.kind];
    const order = change.kind === "reordered" ? " order" : "";
    const head = `${paint(colour, mark)} ${paint("bold", `${terminalText(toFilePath(change.path))}${order}`)}`;
    const warning =
      change.beware === "" ? [] : [`    ${paint("yellow", "warning")}: ${terminalText(change.beware)}`];
    return resourcePath.test(change.path)
      ? [head, ...warning, ...(isNew(change) ? specLines(resources.get(change.path) ?? {}) : [])]
      : [`${head}: ${addedIn(resources, change) ?? valuesOf(change)}`, ...warning];
  });
  const count = (kind: Change["kind"]) => changes.filter((change) => change.kind === kind).length;
  const changed = count("changed") + count("reordered");
  return [...lines, "", `${count("added")} added, ${changed} changed, ${count("removed")} removed`];
}

/** Maps field names of the compiled topology to those of the file. */
const fields = [
  [/ capacityRps$/, " capacity.requestsPerSecond"],
  [/ demandRps$/, " demand.requestsPerSecond"],
  [/ allow\b/, " sovereignty.regions"],
  [/(?<=\w)Ms$/, ""],
] as const;

function toFilePath(path: string): string {
  return fields.reduce((text, [name, word]) => text.replace(name, word), path);
}

/**
 * Formats an added field as its author wrote it, without defaults or internal names. Returns null for other
 * changes.
 */
function addedIn(resources: ReadonlyMap<string, object>, { kind, path }: Change): string | null {
  const [part = "", field = ""] = toFilePath(path).split(" ");
  const value = field
    .split(".")
    .reduce<unknown>(
      (inside, key) => (inside as Record<string, unknown> | undefined)?.[key],
      resources.get(part),
    );
  return kind === "added" && value !== undefined ? formatValue(value, "") : null;
}

/** Formats the old and new value on one line, in the syntax of a topology file. */
function valuesOf({ path, before, after }: Change): string {
  return [before, after]
    .flatMap((value) => (value === null ? [] : [formatValue(JSON.parse(value), path)]))
    .join(" -> ");
}

function formatValue(value: unknown, path: string): string {
  const options = { collectionStyle: "flow", lineWidth: 0, blockQuote: false } as const;
  return terminalText(stringify(toFileSyntax(value, path), options).trimEnd().replace(/\n\s*/g, " "));
}

/** Recursively converts `keepMs: 3600000` to `keep: 1h`, and omits unset fields. */
function toFileSyntax(value: unknown, name: string): unknown {
  if (typeof value === "number" && name.endsWith("Ms")) return formatDuration(value);
  if (Array.isArray(value)) return value.map((one) => toFileSyntax(one, ""));
  if (value === null || typeof value !== "object") return value;
  const set = Object.entries(value).filter(([, inside]) => inside !== null);
  return Object.fromEntries(set.map(([key, inside]) => [toFilePath(key), toFileSyntax(inside, key)]));
}

/** Matches a resource such as `Service/billing`, but not its fields. */
const resourcePath = /^[A-Z]\w+\/\S+$/;

const isNew = ({ path, after }: Change) => resourcePath.test(path) && after !== null;

/** Maps each resource's path to its spec as written in the file. */
function resourcesIn(text: string): ReadonlyMap<string, object> {
  const resources = parseAllDocuments(text).map((each) => each.toJS() as ResourceDocument | null);
  return new Map(resources.map((part) => [`${part?.kind}/${part?.metadata?.name}`, part?.spec ?? {}]));
}

function specLines(spec: object): readonly string[] {
  return stringify(spec, { lineWidth: 0 })
    .trimEnd()
    .split("\n")
    .map((line) => `    ${line}`);
}

interface ResourceDocument {
  readonly kind?: string;
  readonly metadata?: { readonly name?: string };
  readonly spec?: object;
}
