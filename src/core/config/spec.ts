/** Compiles the text of `holdfast.yaml` to a topology, or reports all of its problems. */
import type { Node } from "yaml";
import type { Topology } from "../model/topology.ts";
import { assemble } from "./assemble.ts";
import { type DecodeProblem, decode, type Scope } from "./decoding/decode.ts";
import { type Invalid, type Problem, type SourceSpan, sortProblems } from "./decoding/problem.ts";
import {
  formatPath,
  nodesMax,
  type ParsedText,
  type Path,
  pairOf,
  type Range,
  rangeOf,
  readText,
  type TextDocument,
} from "./decoding/read.ts";
import { type Names, namePattern, quote, suggestNames } from "./decoding/scalar.ts";
import type { Referable } from "./decoding/shape.ts";
import { nearest } from "./decoding/similar-word.ts";
import { nameOf } from "./decoding/suggestions.ts";
import type { Draft, Drafts, Violation } from "./draft.ts";
import { apiVersion, documentShape, type KindName, kindNames } from "./language.ts";
import { repaired } from "./repair.ts";
import { findViolations } from "./validation/rules.ts";
import { findWarnings } from "./warnings/warnings.ts";

export interface Source {
  readonly text: string;
  /** Name of the file, as shown in problems. */
  readonly file: string;
  /** The absolute directory against which the text's relative paths are resolved. */
  readonly baseDir: string;
}

export type Compiled =
  | {
      readonly kind: "valid";
      readonly topology: Topology;
      /** `DataStore/orders-db` -> where its name stands; `Edge/edge-west spec.tls.certificates[0]` -> where that is. */
      readonly places: ReadonlyMap<string, SourceSpan>;
      /** Errors for fields that cannot work although they are valid, and warnings for probable mistakes (`warnings.ts`). */
      readonly warnings: readonly Problem[];
    }
  | Invalid;

/** Never throws, whatever the text is. `digest`: SHA-256 of a text, hexadecimal. */
export function compileTopology(source: Source, digest: (text: string) => string): Compiled {
  const compiled = repaired(source.text, source.file, (text) => compileText({ ...source, text }, digest));
  if (compiled.kind === "valid") return compiled;
  return { kind: "invalid", problems: compiled.problems.filter(({ isFollowUp }) => !isFollowUp) };
}

function compileText(source: Source, digest: (text: string) => string): Compiled {
  const reading = readText(source.text, source.file);
  // The text is not a topology at all, so do not report what it lacks.
  if (reading.documents.length === 0 && reading.problems.length > 0)
    return { kind: "invalid", problems: reading.problems };
  const written = reading.documents.filter(isWritten);
  const names = namesIn(written);
  const found = Object.fromEntries(kindNames.map((kind) => [kind, []])) as unknown as Found;
  const doubtful = written.flatMap((document) => decodeDocument(reading, document, names, found));

  const drafts = found as Drafts;
  const tell = (breach: Violation) => reading.problems.push(problemOf(source.file, breach));
  for (const breach of findViolations(drafts, source.baseDir)) tell(breach);
  if (written.every((document) => isSound(document) && kindOf(document) !== null))
    tellAbsentKinds(reading, written);
  if (reading.problems.length > 0) return { kind: "invalid", problems: sortProblems(reading.problems) };

  const all = kindNames.flatMap((kind): readonly Draft<KindName>[] => drafts[kind]);
  const places = all.map((draft) => [`${draft.kind}/${draft.name}`, draft.at(["metadata", "name"])] as const);
  return {
    kind: "valid",
    topology: assemble(drafts, source.baseDir, digest),
    places: new Map([
      ...places,
      ...drafts.Edge.flatMap(certificatePlaces),
      ...drafts.DnsZone.map(zoneFilePlace),
    ]),
    warnings: sortProblems([
      ...doubtful,
      ...findWarnings(drafts).map((doubt) => ({
        ...problemOf(source.file, doubt),
        severity: doubt.severity,
      })),
    ]),
  };
}

/** Locations of file names, for callers that can read and check the files. */
function certificatePlaces(draft: Draft<"Edge">): readonly (readonly [string, SourceSpan])[] {
  return (["tls", "tcpTls"] as const).flatMap((part) =>
    (draft.spec[part]?.certificates ?? []).map((_, at) => {
      const path = ["spec", part, "certificates", at];
      return [`Edge/${draft.name} ${formatPath(path)}`, draft.at([...path, "certFile"])] as const;
    }),
  );
}

function zoneFilePlace(draft: Draft<"DnsZone">): readonly [string, SourceSpan] {
  return [`DnsZone/${draft.name} spec.file`, draft.at(["spec", "file"])];
}

type Found = Record<KindName, Draft<KindName>[]>;

/** Skips empty documents, which a comment or a closing `---` creates. */
function isWritten(document: TextDocument): boolean {
  const { content } = document;
  return content !== null && !("value" in content && content.value === null);
}

/** Adds the document to `found` and its errors to the reading; returns warnings. */
function decodeDocument(
  reading: ParsedText,
  document: TextDocument,
  names: Names,
  found: Found,
): readonly Problem[] {
  const mismatches: DecodeProblem[] = [];
  const scope: Scope = { document, names, mismatches, suspiciousValues: [], nodesLeft: nodesMax };
  const at = rangeOf(document, []);
  const kind = kindOf(document);
  const exact = kindNames.find((candidate) => candidate === kind?.value);
  if (exact === undefined) {
    mismatches.push(kind === null ? kindMissing(document, at) : kindUnknown(kind));
  } else {
    const value = decode(scope, documentShape(exact), document.content, rangeOf(document, ["kind"]));
    const name = value?.metadata?.name;
    const place = (path: Path) => reading.spanOf(rangeOf(document, path));
    // The shape of a document is one of several, and `found` keeps each under its own kind.
    found[exact].push({ kind: exact, name, spec: value?.spec ?? {}, at: place } as Draft<KindName>);
  }
  if (scope.nodesLeft < 0) {
    mismatches.push({
      at,
      path: [],
      message: "anchors make this document too large",
      hint: "write the content without anchors",
      absent: false,
    });
  }
  const label = kind === null ? "" : `${kind.value}/${nameIn(document) ?? "?"} `;
  const tell = (
    { at: range, path, message, hint }: DecodeProblem,
    severity: Problem["severity"],
  ): Problem => {
    const where = `${label}${formatPath(path)}`.trimEnd();
    return {
      severity,
      file: reading.file,
      path: where,
      message,
      hint,
      related: [],
      ...reading.spanOf(range),
    };
  };
  for (const misfit of mismatches) {
    const problem = tell(misfit, "error");
    const { firstInvalidLine } = document;
    const sound = problem.line < firstInvalidLine && !(misfit.absent && Number.isFinite(firstInvalidLine));
    if (sound) reading.problems.push(problem);
  }
  return scope.suspiciousValues.map((doubt) => tell(doubt, "warning"));
}

function kindMissing(document: TextDocument, at: Range): DecodeProblem {
  const hint = `a document starts with "apiVersion: ${apiVersion}" and "kind: ", one of ${kindNames.join(", ")}`;
  const pair = pairOf(document, document.content, "kind");
  const message = pair === undefined ? "the document has no kind" : "the kind is not a word";
  return { at, path: ["kind"], message, hint, absent: true };
}

function kindUnknown(kind: { readonly value: string; readonly at: Range }): DecodeProblem {
  const message = `unknown kind ${quote(kind.value)}`;
  return {
    at: kind.at,
    path: ["kind"],
    message,
    hint: suggestNames(kind.value, kindNames, "kind"),
    absent: false,
  };
}

function kindOf(document: TextDocument): { readonly value: string; readonly at: Range } | null {
  const value = textAt(document, ["kind"]);
  return value === null ? null : { value, at: rangeOf(document, ["kind"]) };
}

function nameIn(document: TextDocument): string | null {
  return textAt(document, ["metadata", "name"]);
}

function textAt(document: TextDocument, path: Path): string | null {
  let node: Node | null = document.content;
  for (const step of path) {
    const pair = pairOf(document, node, step);
    if (pair === undefined) return null;
    node = document.resolve(pair.value);
  }
  return node !== null && "value" in node && typeof node.value === "string" ? node.value : null;
}

const referable = ["Region", "DataStore", "Service", "Edge", "Jurisdiction"] as const;

/** Collects the names that references may use, also from documents with other problems, so that one mistake is reported once. */
function namesIn(documents: readonly TextDocument[]): Names {
  const names = Object.fromEntries(referable.map((to) => [to, new Set<string>()])) as Record<
    Referable,
    Set<string>
  >;
  const incomplete = new Set<Referable>();
  const note = (to: Referable, name: string | null) => {
    if (name === null) return void incomplete.add(to);
    names[to].add(name);
    // EU-West as the name and eu-west in references is one mistake, reported at the name.
    if (!new RegExp(namePattern).test(name)) names[to].add(nameOf(name));
  };
  for (const document of documents) {
    const kind = nearest(kindOf(document)?.value ?? "", kindNames);
    if (kind === "Region") note("Jurisdiction", textAt(document, ["spec", "jurisdiction"]));
    const referred = kind === "ExternalDataStore" ? "DataStore" : referable.find((to) => to === kind);
    if (referred) note(referred, nameIn(document));
    // It could be any of them.
    if (kind === null || document.extendsIntoNextDocument) for (const to of referable) incomplete.add(to);
  }
  const complete = Object.entries(names).filter(([to]) => !incomplete.has(to as Referable));
  return Object.fromEntries(complete.map(([to, known]) => [to, [...known]]));
}

function isSound(document: TextDocument): boolean {
  return document.firstInvalidLine === Number.POSITIVE_INFINITY;
}

function tellAbsentKinds(reading: ParsedText, documents: readonly TextDocument[]): void {
  const near = new Set(documents.map((document) => nearest(kindOf(document)?.value ?? "", kindNames)));
  for (const kind of ["Topology", "Region"] as const) {
    if (near.has(kind)) continue;
    const message = `the file has no ${kind}`;
    const hint = `add a document with "apiVersion: ${apiVersion}" and "kind: ${kind}"; examples/topologies shows how`;
    const place = reading.spanOf([0, 1]);
    reading.problems.push({
      severity: "error",
      file: reading.file,
      path: "",
      message,
      hint,
      related: [],
      ...place,
    });
  }
}

function problemOf(file: string, { draft, path, message, hint, related }: Violation): Problem {
  const where = `${draft.kind}/${draft.name ?? "?"} ${formatPath(path)}`;
  const relatedSpans = related ? [{ ...related.draft.at(related.path), label: related.label }] : [];
  return { severity: "error", file, path: where, message, hint, related: relatedSpans, ...draft.at(path) };
}
