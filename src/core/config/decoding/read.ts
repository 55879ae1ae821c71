/** Reads a text into YAML documents with source locations, and reports syntax errors. */
import {
  CST,
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  Lexer,
  type Node,
  type ParsedNode,
  parseAllDocuments,
  type Scalar,
  visit,
} from "yaml";
import { countLines } from "./lines.ts";
import type { Problem, SourceSpan } from "./problem.ts";
import { variable, variableHint } from "./scalar.ts";

/** 2,000 services in 30 regions each are 3 MB, read in 4 s and 340 MB of memory. */
export const textMax = 10_000_000;
/** A topology has about ten levels. The parser needs seconds to fail on thousands. */
const bracketDepthMax = 100;
/** The same for levels of indentation: 1,000 spaces, or 100 dashes that each open a list. */
const deepLine = /^(?: {1000}| *(?:[-?] +){100})/m;
/** The nodes of one document, after its anchors are expanded. */
export const nodesMax = 200_000;

export interface ParsedText {
  readonly file: string;
  readonly documents: readonly TextDocument[];
  /** Grows while the text is read, decoded and checked. */
  readonly problems: Problem[];
  spanOf(range: Range): SourceSpan;
}

export interface TextDocument {
  readonly content: ParsedNode | null;
  /** First line that is not valid YAML, or Infinity if all lines are valid. */
  readonly firstInvalidLine: number;
  /** Whether an open quote or bracket extends into the following documents. */
  readonly extendsIntoNextDocument: boolean;
  resolve(node: Node | null): Node | null;
}

/** Offsets in the text: from, to (exclusive). */
export type Range = readonly [from: number, to: number];
export type Path = readonly (string | number)[];

export function readText(text: string, file: string): ParsedText {
  const lines = countLines(text);
  const spanOf = ([from, to]: Range): SourceSpan => {
    return { ...lines.position(from), length: Math.max(1, to - from) };
  };
  const problems: Problem[] = [];
  const errorAt = (span: SourceSpan, message: string, hint: string): Problem => {
    return { severity: "error", file, path: "", message, hint, related: [], ...span };
  };
  const reportError = (range: Range, message: string, hint: string) =>
    problems.push(errorAt(spanOf(range), message, hint));

  if (text.length > textMax) {
    reportError([0, 1], `the file has ${text.length} characters`, `a topology has ${textMax} at most`);
    return { file, documents: [], problems, spanOf };
  }
  const excess = findExcess(text);
  if (excess?.of === "nodes") {
    reportError(
      [excess.offset, excess.offset + 1],
      "this document is too large",
      `a document has ${nodesMax} nodes at most`,
    );
    return { file, documents: [], problems, spanOf };
  }
  const tooDeepAt = excess?.offset ?? null;
  const parsed = tooDeepAt === null ? parse(text) : null;
  const nestingError = parsed
    ?.flatMap(({ errors }) => errors)
    .find(({ code }) => code === "RESOURCE_EXHAUSTION");
  if (parsed === null || nestingError) {
    const offset = tooDeepAt ?? nestingError?.pos[0] ?? 0;
    reportError(
      [offset, offset + 1],
      "the file has too many nested levels",
      "a topology has about ten levels",
    );
    return { file, documents: [], problems, spanOf };
  }
  const documents = parsed.map((document): TextDocument => {
    let firstInvalidLine = Number.POSITIVE_INFINITY;
    const errors = [...document.errors, ...document.warnings].sort((a, b) => a.pos[0] - b.pos[0]);
    for (const error of errors) {
      const [end, to] = error.pos;
      const from = openingOffset(document, error.message, end) ?? end;
      const word = /^[^\s:,}]*/.exec(text.slice(from, from + 80))?.[0] ?? "";
      const line = text.slice(text.lastIndexOf("\n", from - 1) + 1).split("\n", 1)[0] ?? "";
      const [message, hint] = variable.test(line)
        ? ["this line contains a variable", variableHint]
        : explain(error.code, error.message, word);
      const isSyntax = error.code !== "TAG_RESOLVE_FAILED";
      const isFollowUp = isSyntax && Number.isFinite(firstInvalidLine) && hint !== variableHint;
      const span = spanOf([from, Math.max(to, from + word.length)]);
      problems.push({ ...errorAt(span, message, hint), ...(isFollowUp && { isFollowUp }) });
      if (isSyntax) firstInvalidLine = Math.min(firstInvalidLine, span.line);
    }
    return {
      content: document.contents,
      extendsIntoNextDocument: Number.isFinite(firstInvalidLine) && containsDocumentSeparator(document, text),
      firstInvalidLine,
      resolve: resolver(document),
    };
  });
  return { file, documents, problems, spanOf };
}

/** Resolves all aliases in one pass, each to the last node before it with the same anchor. The parser would search from the top each time. */
function resolver(document: Document.Parsed): TextDocument["resolve"] {
  let targets: Map<Node, Node> | null = null;
  return (node) => {
    if (!isAlias(node)) return node;
    targets ??= aliasTargetsOf(document);
    return targets.get(node) ?? node;
  };
}

function aliasTargetsOf(document: Document.Parsed): Map<Node, Node> {
  const anchors = new Map<string, Node>();
  const targets = new Map<Node, Node>();
  catchStackOverflow(() =>
    visit(document, {
      Alias(_key, alias) {
        const target = anchors.get(alias.source);
        if (target) targets.set(alias, target);
      },
      Value(_key, node) {
        if (node.anchor !== undefined) anchors.set(node.anchor, node);
      },
    }),
  );
  return targets;
}

/** The parser's message for a bracket that is not closed. Its code is that of a wrong indentation. */
const unclosedBracket = /end with a ([}\]])$/;

/** The parser reports an open quote or bracket where it gives up. Users need to know where it begins. */
function openingOffset(document: Document.Parsed, message: string, end: number): number | null {
  const [isQuote, closer] = [message.includes("quote"), unclosedBracket.exec(message)?.[1]];
  if (!isQuote && closer === undefined) return null;
  let offset: number | null = null;
  visit(document, {
    Scalar(_key, { type, range }) {
      if (isQuote && type?.startsWith("QUOTE") && range && range[0] <= end && end <= range[2])
        offset = range[0];
    },
    Collection(_key, node) {
      if (node.flow && closer === (isMap(node) ? "}" : "]") && node.range?.[1] === end)
        offset ??= node.range[0];
    },
  });
  return offset;
}

function containsDocumentSeparator({ contents }: Document.Parsed, text: string): boolean {
  return contents !== null && /\n---(\s|$)/.test(text.slice(contents.range[0], contents.range[2]));
}

/** Finds where the text first exceeds a limit, before the parser spends seconds on it. */
function findExcess(text: string): { readonly of: "levels" | "nodes"; readonly offset: number } | null {
  const deepLineAt = text.search(deepLine);
  if (0 <= deepLineAt) return { of: "levels", offset: deepLineAt };
  // Each counts some of a document's nodes.
  let [depth, offset, items, values] = [0, 0, 0, 0];
  for (const token of new Lexer().lex(text)) {
    if (token === "[" || token === "{") depth++;
    else if (token === "]" || token === "}") depth = Math.max(0, depth - 1);
    // The lexer has left an unclosed bracket, which the parser reports.
    else if (token === CST.FLOW_END) depth = 0;
    else if (token === "," || token === "-") items++;
    else if (token === ":") values++;
    else if (token === "---") [items, values] = [0, 0];
    if (bracketDepthMax < depth) return { of: "levels", offset };
    if (nodesMax < Math.max(items, values)) return { of: "nodes", offset };
    // The lexer adds markers that are not in the text.
    if (text.startsWith(token, offset)) offset += token.length;
  }
  return null;
}

function parse(text: string): readonly Document.Parsed[] | null {
  return catchStackOverflow(() => {
    // The decoder finds duplicate keys. The parser would compare each key with all before it.
    const parsed = parseAllDocuments(text, { prettyErrors: false, logLevel: "error", uniqueKeys: false });
    return Array.isArray(parsed) ? parsed : [];
  });
}

/**
 * Returns null if the recursion ran out of stack, which a text like `[[[[...` can cause at any permitted
 * size. The parser notices most of them.
 */
function catchStackOverflow<T>(action: () => T): T | null {
  try {
    return action();
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

function explain(code: string, message: string, token: string): readonly [message: string, hint: string] {
  const closer = unclosedBracket.exec(message)?.[1];
  if (closer)
    return ["this bracket is never closed", `close it with ${closer}, and indent the lines that continue it`];
  switch (code) {
    case "TAB_AS_INDENT":
      return ["a tab indents this line", "YAML indents with spaces"];
    case "BAD_INDENT":
      return [message, "indent all lines of a mapping equally"];
    case "BLOCK_IN_FLOW":
      return [message, "separate the values in brackets with commas"];
    case "TAG_RESOLVE_FAILED":
      return [`the tag ${token} is not supported`, "remove it"];
    case "MISSING_CHAR":
      if (message.includes("- indicator")) return [message, 'begin each element of a list with "- "'];
      if (!message.includes("quote"))
        return [message, 'write "key: value", and close all brackets and braces'];
      return ["this quote is never closed", "close the quote, or remove both quotes"];
    case "BLOCK_AS_IMPLICIT_KEY":
      return [
        message,
        'indent lines that belong together equally, and put text that contains ": " in quotes',
      ];
    case "MULTILINE_IMPLICIT_KEY":
      return [message, 'write "key: value", and indent lines that belong together equally'];
    default:
      return [message, "this is a syntax error in YAML: see https://yaml.org/spec/1.2.2"];
  }
}

/** Returns the value under `key`, or undefined if the key or the mapping does not exist. */
export function pairOf(document: TextDocument, node: Node | null, key: string | number) {
  const resolved = document.resolve(node);
  if (isSeq(resolved) && typeof key === "number") {
    const item = resolved.items[key];
    return isNode(item) ? { key: null, value: item } : undefined;
  }
  if (!isMap(resolved)) return undefined;
  const pair = resolved.items.find((item) => isScalar(item.key) && scalarText(item.key) === key);
  if (pair === undefined) return undefined;
  return { key: pair.key as Node, value: isNode(pair.value) ? pair.value : null };
}

/** The text of a scalar: `1`, `true` and `null` as written. */
export function scalarText({ value, source }: Scalar): string {
  return typeof value === "string" ? value : (source ?? "null");
}

/** The best place to report a pair: its value if that is one word, else its key, else its beginning. */
export function reportRangeOf(key: Node | null, value: Node | null): Range | null {
  const word = isScalar(value) || isAlias(value) ? value.range : null;
  if (word && word[0] < word[1]) return [word[0], word[1]];
  const range = key?.range ?? value?.range;
  return range ? [range[0], range[1]] : null;
}

/** The location of the value at `path`, or of the nearest existing value around it. */
export function rangeOf(document: TextDocument, path: Path): Range {
  let range: Range = reportRangeOf(null, document.content) ?? [0, 1];
  let node: Node | null = document.content;
  for (const step of path) {
    const pair = pairOf(document, node, step);
    if (pair === undefined) break;
    range = reportRangeOf(pair.key, pair.value) ?? range;
    node = pair.value;
  }
  return range;
}

/** `["spec", "members", 1, "region"]` -> `spec.members[1].region`. */
export function formatPath(path: Path): string {
  return path
    .map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`))
    .join("")
    .replace(/^\./, "");
}
