/** Parses a zone file (RFC 1035 section 5) into records, and reports its first errors. */
import { countOf, expandTemplate, findInvalidModifier, parseRange } from "./generate.ts";
import { formatName, isWithin, parseName, type WireName } from "./name.ts";
import { describeData, parseData, parseTtl, readU32, typeNamed, types } from "./record.ts";

export interface ZoneRecord {
  readonly name: WireName;
  readonly type: number;
  readonly ttlSeconds: number;
  readonly data: string;
}

export interface ZoneFileProblem {
  /** Set if the problem is in an included file. */
  readonly file?: string;
  /** The 1-based line number. */
  readonly line: number;
  readonly message: string;
}

export interface ZoneFile {
  readonly records: readonly ZoneRecord[];
  readonly problems: readonly ZoneFileProblem[];
}

/** Reads a file that `$INCLUDE` names. */
export type ReadIncluded = (
  path: string,
) =>
  | { readonly kind: "found"; readonly text: string }
  | { readonly kind: "failed"; readonly because: string };

/** Exceeds any hand-written file. Larger generated data should be split into several zones. */
export const zoneFileMaxBytes = 16 * 1024 * 1024;
const problemsMax = 20;
/** The most characters of input that an error message quotes. */
const quotedMax = 80;
/** The maximum `$INCLUDE` depth, which also stops cycles. */
const depthMax = 8;
/** The limit for all `$GENERATE` lines together. It exceeds the addresses of a /16. */
const generatedMax = 100_000;
/** For files without $TTL and SOA record. */
const fallbackTtlSeconds = 300;
/** UTF-8, one character a byte. */
const byteOrderMark = "\xef\xbb\xbf";
const noBreakSpace = "\xc2\xa0";

interface Entry {
  readonly line: number;
  /** An indented entry inherits the previous owner name. */
  readonly isIndented: boolean;
  readonly words: readonly string[];
}

/** Rare types whose presentation format is not implemented. */
const unsupportedTypes: Readonly<Record<string, number>> = {
  X25: 19,
  ISDN: 20,
  LOC: 29,
  KX: 36,
  CERT: 37,
  APL: 42,
  IPSECKEY: 45,
  DHCID: 49,
  HIP: 55,
  EUI48: 108,
  EUI64: 109,
};

const rejectInclude: ReadIncluded = () => ({ kind: "failed", because: "$INCLUDE is not supported here" });

export function parseZoneFile(text: string, zone: WireName, include: ReadIncluded = rejectInclude): ZoneFile {
  const reader = new ZoneFileReader(zone, include);
  reader.read(text, { origin: zone, name: null, depth: 0 });
  return reader;
}

interface ParseContext {
  readonly origin: WireName;
  readonly name: WireName | null;
  readonly depth: number;
  /** Set inside an included file. */
  readonly file?: string;
}

type DirectiveOutcome =
  | { readonly kind: "obeyed"; readonly origin: WireName }
  | { readonly kind: "failed"; readonly because: string };

class ZoneFileReader implements ZoneFile {
  readonly records: ZoneRecord[] = [];
  readonly problems: ZoneFileProblem[] = [];
  readonly #zone: WireName;
  readonly #include: ReadIncluded;
  /** The default TTL, or null before the first `$TTL` or SOA record. */
  #ttl: number | null = null;
  #generated = 0;

  constructor(zone: WireName, include: ReadIncluded) {
    this.#zone = zone;
    this.#include = include;
  }

  read(text: string, context: ParseContext): void {
    let { origin, name } = context;
    const report = (line: number, message: string) =>
      this.problems.push({ ...(context.file !== undefined && { file: context.file }), line, message });

    for (const { line, words, isIndented } of entriesOf(text, report)) {
      if (problemsMax <= this.problems.length) return;
      const [first = ""] = words;
      if (first.startsWith("$")) {
        const outcome = this.#applyDirective(words, { ...context, origin, name });
        if (outcome.kind === "obeyed") origin = outcome.origin;
        else report(line, `${words.slice(0, 2).join(" ")}: ${outcome.because}`);
        continue;
      }
      if (!isIndented) name = parseName(first, origin);
      if (name === null) {
        report(line, `${JSON.stringify(first)} is not a valid DNS name`);
        continue;
      }
      const problem = this.#addRecord(name, isIndented ? words : words.slice(1), origin);
      if (problem !== "") report(line, problem);
    }
  }

  #applyDirective(
    [directive = "", value = "", ...more]: readonly string[],
    context: ParseContext,
  ): DirectiveOutcome {
    const { origin } = context;
    const outcomeOf = (because: string): DirectiveOutcome =>
      because === "" ? { kind: "obeyed", origin } : { kind: "failed", because };
    switch (directive.toUpperCase()) {
      case "$ORIGIN": {
        const next = parseName(value, origin);
        return next === null ? outcomeOf("a name is needed") : { kind: "obeyed", origin: next };
      }
      case "$TTL": {
        const ttl = parseTtl(value);
        if (ttl === null) return outcomeOf("a TTL is needed, such as 3600 or 1h");
        this.#ttl = ttl;
        return outcomeOf("");
      }
      case "$INCLUDE":
        return outcomeOf(
          this.#readIncluded(value, { ...context, origin: parseName(more[0] ?? "@", origin) ?? origin }),
        );
      case "$GENERATE":
        return outcomeOf(this.#generate(value, more, origin));
      default:
        return outcomeOf("only $ORIGIN, $TTL, $INCLUDE and $GENERATE are understood");
    }
  }

  /** Returns an error message, or "" on success. */
  #addRecord(name: WireName, words: readonly string[], origin: WireName): string {
    const record = readRecord(name, words, origin, this.#ttl);
    if (typeof record === "string") return record;
    if (record === null) return "";
    if (!isWithin(name, this.#zone))
      return `${formatName(name)} does not belong to this zone: BIND ignores such a line, so remove it`;
    // Without `$TTL`, the SOA minimum is the default TTL, as in older zone files.
    if (record.type === types.SOA) this.#ttl ??= minimumIn(record.data);
    this.records.push(record);
    return "";
  }

  /** Returns an error message, or "" on success. */
  #generate(rangeText: string, [owner = "", ...rest]: readonly string[], origin: WireName): string {
    const range = parseRange(rangeText);
    if (range === null) return "the range must be START-STOP or START-STOP/STEP, such as 1-254";
    const generated = this.#generated + countOf(range);
    if (generatedMax < generated)
      return `with this line $GENERATE makes ${generated} records in this zone, at most ${generatedMax} are allowed`;
    this.#generated = generated;
    // BIND requires the RDATA to be a single token, so it is quoted.
    const data = rest.join(" ").replaceAll('\\"', '"');
    const invalidModifier = findInvalidModifier(owner) ?? findInvalidModifier(data);
    if (invalidModifier !== null)
      return `${invalidModifier} must be \${OFFSET,WIDTH,BASE}, such as \${0,3,d}: WIDTH up to 127, BASE d, o, x, X, n or N`;
    for (let number = range.start; number <= range.stop; number += range.step) {
      let problem = "";
      const [entry] = entriesOf(expandTemplate(data, number), (_line, message) => {
        problem = message;
      });
      const text = expandTemplate(owner, number);
      const name = parseName(text, origin);
      if (name === null) problem = `${JSON.stringify(text)} is not a valid DNS name`;
      else problem ||= this.#addRecord(name, entry?.words ?? [], origin);
      if (problem !== "") return `for ${number}: ${problem}`;
    }
    return "";
  }

  /** Returns an error message, or "" on success. */
  #readIncluded(file: string, context: ParseContext): string {
    if (file === "") return "the name of a file is missing";
    if (depthMax <= context.depth) return `more than ${depthMax} files include one another`;
    const found = this.#include(file);
    if (found.kind === "failed") return `it cannot be read: ${found.because}`;
    this.read(found.text, { ...context, depth: context.depth + 1, file });
    return "";
  }
}

/** The previous server's DNSSEC records are dropped, because edges sign the zone themselves. */
const signingTypes: ReadonlySet<string> = new Set([
  ...["RRSIG", "NSEC", "NSEC3", "NSEC3PARAM", "DNSKEY", "CDS", "CDNSKEY", "ZONEMD"],
  // BIND's private signing state.
  "TYPE65534",
]);

/** Returns the record, an error message, or null for a record that is dropped. */
function readRecord(
  name: WireName,
  words: readonly string[],
  origin: WireName,
  defaultTtl: number | null,
): ZoneRecord | string | null {
  let explicitTtl: number | null = null;
  let at = 0;
  // TTL and class may appear in either order.
  for (; at < 2; at++) {
    const word = words[at] ?? "";
    const ttl = /^\d/.test(word) ? parseTtl(word) : null;
    if (ttl !== null) explicitTtl = ttl;
    else if (word.toUpperCase() !== "IN") break;
  }
  const typeText = words[at] ?? "";
  if (signingTypes.has(typeText.toUpperCase())) return null;
  const type = typeNamed(typeText);
  if (type === types.RRSIG || type === types.NSEC || type === types.DNSKEY) return null;
  if (type === null) return unknownType(typeText);
  const rdataTokens = words.slice(at + 1);
  const data = parseData(type, rdataTokens, origin);
  if (data === null)
    return `${typeText} records must contain ${describeData(type)}, and not "${shorten(rdataTokens.join(" "))}"`;
  const fallbackTtl = type === types.SOA ? minimumIn(data) : fallbackTtlSeconds;
  return { name, type, ttlSeconds: explicitTtl ?? defaultTtl ?? fallbackTtl, data };
}

function shorten(text: string): string {
  return text.length <= quotedMax ? text : `${text.slice(0, quotedMax)}...`;
}

/** The last number of an SOA record. */
function minimumIn(data: string): number {
  return readU32(data, data.length - 4);
}

function unknownType(typeText: string): string {
  if (typeText === "") return "the type is missing, such as A";
  const typeNumber = unsupportedTypes[typeText.toUpperCase()];
  const message = `${JSON.stringify(typeText)} is not a supported record type`;
  return typeNumber === undefined
    ? message
    : `${message}: write it as TYPE${typeNumber} \\# LENGTH HEX, as dig +unknownformat does`;
}

/** Splits the text into entries, joining lines within parentheses. */
function entriesOf(text: string, report: (line: number, message: string) => void): readonly Entry[] {
  const entries: Entry[] = [];
  let words: string[] = [];
  let depth = 0;
  let startLine = 1;
  let isIndented = false;
  const content = text.startsWith(byteOrderMark) ? text.slice(byteOrderMark.length) : text;
  for (const [index, line] of content.split(/\r\n?|\n/).entries()) {
    if (depth === 0) {
      startLine = index + 1;
      isIndented = /^[ \t]/.test(line);
    }
    for (const [token] of line.matchAll(
      // Avoid \s: it matches 0xa0, which can be a UTF-8 continuation byte here.
      /;.*|[()]|"(?:\\.|[^"\\])*"?|(?:\\.|"(?:\\.|[^"\\])*"|[^ \t\v\f;()"\\])+|\\/g,
    )) {
      if (token.startsWith(";")) break;
      if (token === "(") depth++;
      else if (token === ")") depth--;
      else if (token.startsWith('"')) {
        if (token.length < 2 || !token.endsWith('"')) report(index + 1, "a quote is not closed in its line");
        words.push(token.slice(1, -1));
      } else {
        if (/\p{Cc}/u.test(token))
          report(index + 1, "there is a control character, perhaps from coloured terminal output: remove it");
        if (token.includes(noBreakSpace))
          report(
            index + 1,
            "there is a no-break space (U+00A0), perhaps from a web page: use an ordinary space",
          );
        words.push(token);
      }
    }
    if (depth < 0) report(index + 1, "a bracket is closed that was not opened");
    depth = Math.max(0, depth);
    if (depth > 0 || words.length === 0) continue;
    entries.push({ line: startLine, isIndented, words });
    words = [];
  }
  if (depth > 0) report(startLine, "the bracket that opens here is never closed");
  return entries;
}
