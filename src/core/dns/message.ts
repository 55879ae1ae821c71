/**
 * Parses DNS queries and encodes responses, as strings with one character per byte (RFC 1035 section 4, RFC
 * 6891).
 *
 * Question names may not be compressed, and every length is bounds-checked, so parsing a hostile message
 * takes linear time.
 */
import type { Answer, OwnedSet } from "./answer.ts";
import { isWithin, lowerCase, type WireName } from "./name.ts";
import { readU16, readU32, types, u16, u32 } from "./record.ts";

export const headerBytes = 12;

export const rcodes = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  YXDOMAIN: 6,
  NOTAUTH: 9,
  BADVERS: 16,
  BADCOOKIE: 23,
} as const;

export const headerFlags = {
  response: 0x8000,
  authoritative: 0x0400,
  truncated: 0x0200,
  recursion: 0x0100,
} as const;

export interface Option {
  readonly code: number;
  readonly value: string;
}

export interface Edns {
  readonly udpBytes: number;
  readonly version: number;
  /** The DO bit, with which the client requests DNSSEC records. */
  readonly dnssecOk: boolean;
  readonly options: readonly Option[];
}

export interface Question {
  readonly name: WireName;
  readonly type: number;
  readonly class: number;
}

export interface Query {
  readonly id: number;
  readonly flags: number;
  readonly question: Question;
  /** The question section's bytes, which the response echoes exactly. */
  readonly rawQuestion: string;
  readonly edns: Edns | null;
  /** The authority section. In an IXFR query it holds the client's current SOA. */
  readonly authority: readonly Resource[];
  readonly tsig: (Resource & { readonly at: number }) | null;
}

/** A resource record in a message. */
export interface Resource {
  readonly name: WireName;
  readonly type: number;
  readonly class: number;
  readonly ttl: number;
  readonly data: string;
}

/**
 * `silence` means that the message is dropped: it is not a query, and an error response could cause a loop.
 */
export type ParsedQuery =
  | { readonly kind: "query"; readonly query: Query }
  | { readonly kind: "error"; readonly code: number }
  | { readonly kind: "silence" };

const malformed: ParsedQuery = { kind: "error", code: rcodes.FORMERR };
const recordsMax = 8;

export function readQuery(message: string): ParsedQuery {
  if (message.length < headerBytes) return { kind: "silence" };
  const flags = readU16(message, 2);
  if (flags & headerFlags.response) return { kind: "silence" };
  if (opcodeOf(flags) !== 0) return { kind: "error", code: rcodes.NOTIMP };
  if (readU16(message, 4) !== 1) return malformed;
  const nameEnd = endOfName(message, headerBytes);
  const end = nameEnd + 4;
  if (nameEnd < 0 || message.length < end) return malformed;
  const question = {
    name: lowerCase(message.slice(headerBytes, nameEnd)),
    type: readU16(message, nameEnd),
    class: readU16(message, nameEnd + 2),
  };
  const before = readU16(message, 6) + readU16(message, 8);
  const count = before + readU16(message, 10);
  const base = { id: readU16(message, 0), flags, question, rawQuestion: message.slice(headerBytes, end) };
  if (count === 0) return { kind: "query", query: { ...base, edns: null, authority: [], tsig: null } };
  return recordsMax < count ? malformed : readRecords(message, end, { base, before, count });
}

interface Head {
  readonly base: Pick<Query, "id" | "flags" | "question" | "rawQuestion">;
  /** The number of records before the additional section. */
  readonly before: number;
  readonly count: number;
}

function readRecords(message: string, end: number, { base, before, count }: Head): ParsedQuery {
  let at = end;
  let edns: Edns | null = null;
  let tsig: Query["tsig"] = null;
  const authority: Resource[] = [];
  for (let index = 0; index < count; index++) {
    const parsed = readResource(message, at);
    // TSIG must be the last record.
    if (parsed === null || tsig !== null) return malformed;
    const { resource } = parsed;
    if (index < before) authority.push(resource);
    else if (resource.type === types.TSIG) tsig = { ...resource, at };
    else if (resource.type === types.OPT) {
      const options = readOptions(resource.data);
      if (edns !== null || resource.name !== "\0" || options === null) return malformed;
      const version = (resource.ttl >>> 16) & 0xff;
      edns = { udpBytes: resource.class, version, dnssecOk: (resource.ttl & 0x8000) !== 0, options };
    }
    at = parsed.end;
  }
  return { kind: "query", query: { ...base, edns, authority, tsig } };
}

/** Returns the end offset of the name at `at`, or -1 if the name is invalid or compressed. */
function endOfName(message: string, at: number): number {
  let end = at;
  for (;;) {
    const length = message.charCodeAt(end);
    if (length === 0) return end + 1 - at <= 255 ? end + 1 : -1;
    // `length` is NaN past the end of the message.
    if (!(length < 64) || 255 < end - at) return -1;
    end += length + 1;
  }
}

/** Reads a possibly compressed name. Pointers must point backwards, which prevents loops. */
export function readName(message: string, from: number): { name: WireName; end: number } | null {
  let name = "";
  let end = -1;
  let at = from;
  let limit = from;
  for (;;) {
    const length = message.charCodeAt(at);
    if (length === 0) break;
    if (length < 64) {
      if (message.length < at + 1 + length || 255 < name.length + length + 2) return null;
      name += message.slice(at, at + 1 + length);
      at += length + 1;
    } else if (192 <= length) {
      const target = readU16(message, at) & 0x3fff;
      if (end < 0) end = at + 2;
      if (!(target < limit)) return null;
      limit = target;
      at = target;
    } else return null;
  }
  return { name: lowerCase(`${name}\0`), end: end < 0 ? at + 1 : end };
}

export function readResource(message: string, at: number): { resource: Resource; end: number } | null {
  const owner = readName(message, at);
  if (owner === null || message.length < owner.end + 10) return null;
  const data = owner.end + 10;
  const end = data + readU16(message, owner.end + 8);
  if (message.length < end) return null;
  const type = readU16(message, owner.end);
  const resource = {
    name: owner.name,
    type,
    class: readU16(message, owner.end + 2),
    ttl: readU32(message, owner.end + 4),
    data: readData(message, type, data, end),
  };
  return { resource, end };
}

/** The offset and count of the compressible names in each type's RDATA (RFC 3597 section 4). */
const compressibleNames: ReadonlyMap<number, readonly [before: number, names: number]> = new Map([
  [types.NS, [0, 1]],
  [types.CNAME, [0, 1]],
  [types.PTR, [0, 1]],
  [types.SOA, [0, 2]],
  [types.MX, [2, 1]],
]);

/** Returns RDATA with its names decompressed, or unchanged if they are malformed. */
function readData(message: string, type: number, from: number, end: number): string {
  const [nameOffset, names] = compressibleNames.get(type) ?? [0, 0];
  let at = from + nameOffset;
  let data = message.slice(from, at);
  for (let remaining = names; 0 < remaining; remaining--) {
    const name = readName(message, at);
    if (name === null || end < name.end) return message.slice(from, end);
    data += name.name;
    at = name.end;
  }
  return data + message.slice(at, end);
}

function readOptions(data: string): readonly Option[] | null {
  const options: Option[] = [];
  for (let at = 0; at < data.length;) {
    const end = at + 4 + readU16(data, at + 2);
    if (!(end <= data.length)) return null;
    options.push({ code: readU16(data, at), value: data.slice(at + 4, end) });
    at = end;
  }
  return options;
}

export function opcodeOf(flags: number): number {
  return (flags >>> 11) & 15;
}

export interface QueryOptions {
  /** The RD bit, for queries to a resolver. */
  readonly recursionDesired?: boolean;
  readonly dnssecOk?: boolean;
}

/** Encodes an outgoing query. */
export function writeQuestion(id: number, name: WireName, type: number, options: QueryOptions = {}): string {
  const flags = options.recursionDesired ? headerFlags.recursion : 0;
  const edns = writeEdns(1232, 0, options.dnssecOk ?? false, "");
  return `${u16(id)}${u16(flags)}${u16(1)}${u32(0)}${u16(1)}${name}${u16(type)}${u16(1)}${edns}`;
}

/** Encodes a response with only the question and an RCODE. */
export function writeError({ id, flags, rawQuestion }: Query, code: number): string {
  const head = headerFlags.response | (flags & headerFlags.recursion) | code;
  return `${u16(id)}${u16(head)}${u16(1)}${u32(0)}\0\0${rawQuestion}`;
}

/** Encodes a NOTIFY (RFC 1996). `soa` is the zone's SOA record in wire format. */
export function writeNotify(id: number, zone: WireName, soa: string): string {
  return `${u16(id)}${u16((4 << 11) | headerFlags.authoritative)}${u16(1)}${u16(1)}${u32(0)}${zone}${u16(types.SOA)}\0\x01${soa}`;
}

/** The sections after the question. They are encoded once, and reused for identical queries. */
export interface Body {
  readonly flags: number;
  readonly answers: number;
  readonly authority: number;
  readonly additional: number;
  readonly text: string;
  /**
   * How many trailing bytes of `text` are optional addresses, which are dropped if the response is too large.
   */
  readonly spareBytes: number;
}

const answerCodes: Readonly<Record<Answer["code"], number>> = {
  found: rcodes.NOERROR,
  "no-such-name": rcodes.NXDOMAIN,
  "name-too-long": rcodes.YXDOMAIN,
};

export function bodyOf(answer: Answer, name: WireName, dnssecOk: boolean): Body {
  const write = (sets: readonly OwnedSet[]) =>
    sets.flatMap(({ name: owner, set }) => writeSet(compressed(owner, name), set, dnssecOk));
  const [answers, authority, additional] = [answer.answers, answer.authority, answer.additional].map(
    write,
  ) as [string[], string[], string[]];
  return {
    flags: (answer.isAuthoritative ? headerFlags.authoritative : 0) | answerCodes[answer.code],
    answers: answers.length,
    authority: authority.length,
    additional: additional.length,
    text: [...answers, ...authority, ...additional].join(""),
    // A referral's glue is not optional.
    spareBytes: answer.isAuthoritative ? additional.join("").length : 0,
  };
}

export function writeSet(owner: string, set: RecordSetLike, dnssecOk: boolean): readonly string[] {
  const write = (type: number) => (data: string) =>
    `${owner}${u16(type)}\0\x01${u32(set.ttlSeconds)}${u16(data.length)}${data}`;
  const signatures = dnssecOk ? (set.signatures ?? []) : [];
  return [...set.data.map(write(set.type)), ...signatures.map(write(types.RRSIG))];
}

type RecordSetLike = OwnedSet["set"];

/** Compresses a name against the question, which directly follows the header. */
function compressed(name: WireName, qname: WireName): string {
  for (let at = 0; name.charCodeAt(at) !== 0; at += name.charCodeAt(at) + 1) {
    const end = name.slice(at);
    if (isWithin(qname, end))
      return name.slice(0, at) + u16(0xc000 | (headerBytes + qname.length - end.length));
  }
  return name;
}

/** Encodes an OPT record, which carries the upper bits of the extended RCODE `code`. */
export function writeEdns(udpBytes: number, code: number, dnssecOk: boolean, options: string): string {
  const flags = ((code >>> 4) << 24) | (dnssecOk ? 0x8000 : 0);
  return `\0\0\x29${u16(udpBytes)}${u32(flags)}${u16(options.length)}${options}`;
}

export function writeOption(code: number, value: string): string {
  return u16(code) + u16(value.length) + value;
}
