/** Decodes a YAML node by its shape, as far as it fits, and reports every problem with its location. */
import { isAlias, isMap, isScalar, isSeq, type Node, parseDocument } from "yaml";
import { formatPath, type Path, type Range, reportRangeOf, scalarText, type TextDocument } from "./read.ts";
import { describeValid, example, type Names, quote, readScalar, suggestNames } from "./scalar.ts";
import {
  type Field,
  isFullyDefaulted,
  type ObjectShape,
  type PartiallyDecoded,
  type ScalarShape,
  type Shape,
  type ValueOf,
} from "./shape.ts";
import { nearest } from "./similar-word.ts";

export interface DecodeProblem {
  readonly at: Range;
  readonly path: Path;
  readonly message: string;
  readonly hint: string;
  /** Whether something is missing. In a broken text, the break may be the cause. */
  readonly absent: boolean;
}

export interface Scope {
  readonly document: TextDocument;
  readonly names: Names;
  readonly mismatches: DecodeProblem[];
  /** Values that fit, and probably mean another one. */
  readonly suspiciousValues: DecodeProblem[];
  /** Number of nodes that may still be visited, since anchors can make a short text very long. */
  nodesLeft: number;
}

interface Spot {
  readonly node: Node | null;
  readonly path: Path;
  readonly at: Range;
}

export function decode<S extends Shape>(scope: Scope, shape: S, node: Node | null, at: Range) {
  return visit(scope, shape, { node, path: [], at }) as PartiallyDecoded<ValueOf<S>> | undefined;
}

function visit(scope: Scope, shape: Shape, { node: written, path, at }: Spot): unknown {
  if (--scope.nodesLeft < 0) return undefined;
  const node = scope.document.resolve(written);
  const spotHere = { node, path, at };
  switch (shape.kind) {
    case "object":
      return visitObject(scope, shape, spotHere);
    case "variant":
      return visitVariant(scope, shape, spotHere);
    case "list":
      return visitList(scope, shape, spotHere);
    case "map":
      return visitMap(scope, shape, spotHere);
    default:
      return visitScalar(scope, shape, spotHere);
  }
}

function visitObject(scope: Scope, shape: ObjectShape, here: Spot): unknown {
  const keys = Object.keys(shape.fields);
  const pairs = pairsOf(scope, here, `a mapping with ${keys.join(", ")}`);
  if (pairs === null) return undefined;
  const unknown = pairs.filter(({ key }) => !Object.hasOwn(shape.fields, key));
  for (const pair of unknown) {
    const hint = suggestNames(pair.key, keys, "key");
    tell(scope, { ...pair, at: pair.keyAt }, `unknown key ${quote(pair.key)}`, hint);
  }
  const entries = Object.entries(shape.fields).map(([key, field]): readonly [string, unknown] => {
    const pair = pairs.find((candidate) => candidate.key === key);
    if (pair && !(field.need !== "required" && isEmpty(scope, pair.node))) {
      return [key, visit(scope, field.shape, pair)];
    }
    if (pair && field.shape.kind === "object") return [key, visit(scope, field.shape, pair)];
    if (field.need === "optional") return [key, null];
    if (isFullyDefaulted(field))
      return [key, visit(scope, field.shape, { ...here, node: null, path: [...here.path, key] })];
    if (field.need === "required") {
      // A misspelt key counts as one mistake, not as an unknown and a missing key.
      const misspelt = unknown.some((candidate) => nearest(candidate.key, keys) === key);
      if (!misspelt) {
        tell(scope, here, `${formatPath([...here.path, key])} is missing`, missing(key, field), true);
      }
      return [key, undefined];
    }
    return [
      key,
      visit(scope, field.shape, {
        node: standingFor(field.need.byDefault),
        path: [...here.path, key],
        at: here.at,
      }),
    ];
  });
  return Object.fromEntries(entries);
}

const standing = new Map<string, Node | null>();

/** Parsed defaults of the language, each parsed once. */
function standingFor(text: string): Node | null {
  const known = standing.get(text);
  if (known !== undefined) return known;
  const { contents } = parseDocument(text);
  standing.set(text, contents);
  return contents;
}

function visitVariant(scope: Scope, shape: Shape & { kind: "variant" }, here: Spot): unknown {
  const keys = Object.keys(shape.cases);
  const pairs = pairsOf(scope, here, `a mapping with one of ${keys.join(", ")}`);
  if (pairs === null) return undefined;
  const known = pairs.filter(({ key }) => Object.hasOwn(shape.cases, key));
  for (const pair of pairs.filter((candidate) => !known.includes(candidate))) {
    const hint = suggestNames(pair.key, keys, "key");
    tell(scope, { ...pair, at: pair.keyAt }, `unknown key ${quote(pair.key)}`, hint);
  }
  for (const pair of known.slice(1)) {
    const message = `${quote(known[0]!.key)} and ${quote(pair.key)} cannot be combined`;
    tell(scope, { ...pair, at: pair.keyAt }, message, "keep one of them");
  }
  const [chosen] = known;
  if (chosen === undefined) {
    if (pairs.length === 0)
      tell(scope, here, `${formatPath(here.path)} is empty`, `write one of ${keys.join(", ")}`);
    return undefined;
  }
  const value = visit(scope, shape.cases[chosen.key]!, chosen);
  return value === undefined ? undefined : { kind: chosen.key, ...(value as object) };
}

function visitList(scope: Scope, shape: Shape & { kind: "list" }, here: Spot): unknown {
  if (!isSeq(here.node)) {
    const dash = isMap(here.node)
      ? ': begin each element with "- "'
      : isScalar(here.node)
        ? `: write [${scalarText(here.node)}]`
        : "";
    tellFound(scope, here, `${formatPath(here.path)} is a list${dash}`);
    return undefined;
  }
  if (here.node.items.length < shape.min) {
    tell(scope, here, `${formatPath(here.path)} is empty`, `it needs ${shape.min} or more`);
  }
  return here.node.items.map((item, index) => {
    const node = item as Node | null;
    return visit(scope, shape.of, {
      node,
      path: [...here.path, index],
      at: reportRangeOf(null, node) ?? here.at,
    });
  });
}

function visitMap(scope: Scope, shape: Shape & { kind: "map" }, here: Spot): unknown {
  const pairs = pairsOf(scope, here, "a mapping");
  if (pairs === null) return undefined;
  const entries = pairs.map((pair): readonly [string, unknown] => {
    visit(scope, shape.key, { node: pair.keyNode, path: pair.path, at: pair.keyAt });
    return [pair.key, visit(scope, shape.of, pair)];
  });
  return Object.fromEntries(entries);
}

interface PairSpot extends Spot {
  readonly key: string;
  readonly keyNode: Node;
  readonly keyAt: Range;
}

/**
 * The pairs of a mapping, with those of its merge keys (`<<: *defaults`) behind its own. Returns null in the
 * same case as `writtenPairs`.
 */
function pairsOf(scope: Scope, here: Spot, expected: string, depth = 0): readonly PairSpot[] | null {
  const written = writtenPairs(scope, here, expected);
  const merges = written?.filter(({ key, keyNode }) => key === "<<" && isPlain(keyNode)) ?? [];
  if (written === null || merges.length === 0) return written;
  const pairs = new Map(written.filter((pair) => !merges.includes(pair)).map((pair) => [pair.key, pair]));
  if (mergeDepthMax <= depth) return [...pairs.values()];
  for (const merge of merges) {
    const node = scope.document.resolve(merge.node);
    const sources = isSeq(node) ? (node.items as Node[]) : [merge.node];
    for (const source of sources) {
      if (--scope.nodesLeft < 0) break;
      const from = { ...merge, path: here.path, node: scope.document.resolve(source) };
      for (const pair of pairsOf(scope, from, "a mapping as the value of <<", depth + 1) ?? [])
        if (!pairs.has(pair.key)) pairs.set(pair.key, pair);
    }
  }
  return [...pairs.values()];
}

/** An anchor may contain itself. */
const mergeDepthMax = 5;

function isPlain(node: Node): boolean {
  return isScalar(node) && node.type === "PLAIN";
}

/** The pairs of a mapping; none if it is empty. Returns null if it is not a mapping, which is reported. */
function writtenPairs(scope: Scope, here: Spot, expected: string): readonly PairSpot[] | null {
  if (isEmpty(scope, here.node)) return [];
  if (!isMap(here.node)) {
    tellFound(scope, here, `${formatPath(here.path) || "a document"} is ${expected}`);
    return null;
  }
  const pairs: PairSpot[] = [];
  const keys = new Set<string>();
  for (const item of here.node.items) {
    const keyNode = item.key as Node | null;
    const value = item.value as Node | null;
    const keyAt = reportRangeOf(null, keyNode) ?? here.at;
    if (!isScalar(keyNode) || keyNode.value === null) {
      tell(scope, { ...here, at: keyAt }, `found ${describe(keyNode)} as a key`, "keys are single words");
      continue;
    }
    const key = scalarText(keyNode);
    if (keys.has(key)) {
      const message = `the key ${key} is written twice in one mapping`;
      const hint = key === "<<" ? "write one with a list: <<: [*a, *b]" : "keep one of the two";
      tell(scope, { ...here, at: keyAt, path: [...here.path, key] }, message, hint);
      continue;
    }
    keys.add(key);
    // YAML reads a word that begins with & as an anchor, but the author meant a value.
    if (isScalar(value) && value.value === null && value.anchor !== undefined) {
      const message = `found the anchor &${value.anchor} without a value`;
      tell(
        scope,
        { ...here, at: keyAt, path: [...here.path, key] },
        message,
        "put text that starts with & in quotes",
      );
    }
    pairs.push({
      key,
      keyNode,
      keyAt,
      node: value,
      path: [...here.path, key],
      at: reportRangeOf(keyNode, value) ?? keyAt,
    });
  }
  return pairs;
}

function visitScalar(scope: Scope, shape: ScalarShape, here: Spot): unknown {
  if (isEmpty(scope, here.node)) {
    tell(scope, here, `${formatPath(here.path)} is empty`, describeValid(shape));
    return undefined;
  }
  if (!isScalar(here.node)) {
    tellFound(scope, here, describeValid(shape));
    return undefined;
  }
  const outcome = readScalar(shape, here.node.value, scalarText(here.node), scope.names);
  if (outcome.kind === "fits") {
    const word = scalarText(here.node);
    // Thousands with a point, as in much of Europe. YAML reads the point as the decimal one.
    if (typeof outcome.value === "number" && /^[1-9]\d{0,2}\.\d{3}$/.test(word))
      scope.suspiciousValues.push({
        at: here.at,
        path: here.path,
        message: `${word} means ${outcome.value}, because the dot is a decimal point`,
        hint: `write ${word.replace(".", "")} or ${outcome.value}`,
        absent: false,
      });
    return outcome.value;
  }
  tell(scope, here, outcome.message, outcome.hint);
  return undefined;
}

function tell(scope: Scope, here: Spot, message: string, hint: string, absent = false): void {
  scope.mismatches.push({ at: here.at, path: here.path, message, hint, absent });
}

/** Reports that the value here is not what `expected` describes. */
function tellFound(scope: Scope, here: Spot, expected: string): void {
  const hint = isAlias(here.node)
    ? "write the value itself: an anchor is valid only after its definition, and until the next ---"
    : expected;
  tell(scope, here, `found ${describe(here.node)}`, hint);
}

/** Whether the value is empty, `~` or `null`. */
function isEmpty(scope: Scope, node: Node | null): boolean {
  if (node === null) return true;
  const resolved = scope.document.resolve(node);
  return isScalar(resolved) && resolved.value === null;
}

function describe(node: Node | null): string {
  if (isMap(node)) return "a mapping";
  if (isSeq(node)) return "a list";
  if (isScalar(node)) return node.value === null ? "nothing" : quote(scalarText(node));
  return isAlias(node) ? `*${node.source}, an alias without its anchor` : "something else";
}

function missing(key: string, { shape, doc }: Field): string {
  const sample = example(shape);
  return sample === null ? `add "${key}": ${doc}` : `add "${key}: ${sample}": ${doc}`;
}
