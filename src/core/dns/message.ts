/**
 * Messages of the DNS as texts of one character a byte (RFC 1035 section 4, RFC 6891): questions read, answers written.
 *
 * - Nothing is read twice: a question has no compressed name, and every length is checked against what is there. So
 *     the cost of a hostile message is that of its length.
 */
import type { Answer, OwnedSet } from "./answer.ts";
import { isWithin, lowerCase, type WireName } from "./name.ts";
import { readU16, readU32, types, u16, u32 } from "./record.ts";

export const headerBytes = 12;

export const codes = {
  ok: 0,
  malformed: 1,
  failed: 2,
  noSuchName: 3,
  notImplemented: 4,
  refused: 5,
  nameTooLong: 6,
  notAuthoritative: 9,
  badVersion: 16,
  badCookie: 23,
} as const;

export const bits = {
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
  /** DO: the client wants signatures. */
  readonly wantsProofs: boolean;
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
  /** Name, type and class as they came: an answer repeats them to the letter. */
  readonly asked: string;
  readonly edns: Edns | null;
  /** Of the authority section: what an IXFR says that it has. */
  readonly authority: readonly Resource[];
  readonly tsig: (Resource & { readonly at: number }) | null;
}

/** A record as it stands in a message. */
export interface Resource {
  readonly name: WireName;
  readonly type: number;
  readonly class: number;
  readonly ttl: number;
  readonly data: string;
}

/** `silence`: not even an error, since it is no question, or could begin a circle of them. */
export type ParsedQuery =
  | { readonly kind: "query"; readonly query: Query }
  | { readonly kind: "error"; readonly code: number }
  | { readonly kind: "silence" };

const malformed: ParsedQuery = { kind: "error", code: codes.malformed };
const recordsMax = 8;

export function readQuery(message: string): ParsedQuery {
  if (message.length < headerBytes) return { kind: "silence" };
  const flags = readU16(message, 2);
  if (flags & bits.response) return { kind: "silence" };
  if (opcodeOf(flags) !== 0) return { kind: "error", code: codes.notImplemented };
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
  const base = { id: readU16(message, 0), flags, question, asked: message.slice(headerBytes, end) };
  if (count === 0) return { kind: "query", query: { ...base, edns: null, authority: [], tsig: null } };
  return recordsMax < count ? malformed : readRecords(message, end, { base, before, count });
}

interface Head {
  readonly base: Pick<Query, "id" | "flags" | "question" | "asked">;
  readonly before: number;
  readonly count: number;
}

function readRecords(message: string, end: number, { base, before, count }: Head): ParsedQuery {
  let at = end;
  let edns: Edns | null = null;
  let tsig: Query["tsig"] = null;
  const authority: Resource[] = [];
  for (let index = 0; index < count; index++) {
    const found = readResource(message, at);
    // A signature is the last that a message says.
    if (found === null || tsig !== null) return malformed;
    const { resource } = found;
    if (index < before) authority.push(resource);
    else if (resource.type === types.TSIG) tsig = { ...resource, at };
    else if (resource.type === types.OPT) {
      const options = readOptions(resource.data);
      if (edns !== null || resource.name !== "\0" || options === null) return malformed;
      const version = (resource.ttl >>> 16) & 0xff;
      edns = { udpBytes: resource.class, version, wantsProofs: (resource.ttl & 0x8000) !== 0, options };
    }
    at = found.end;
  }
  return { kind: "query", query: { ...base, edns, authority, tsig } };
}

/** Where the name ends that begins at `at`; -1: it is none, or is compressed. */
function endOfName(message: string, at: number): number {
  let end = at;
  for (;;) {
    const length = message.charCodeAt(end);
    if (length === 0) return end + 1 - at <= 255 ? end + 1 : -1;
    // Not a number behind the end of the message.
    if (!(length < 64) || 255 < end - at) return -1;
    end += length + 1;
  }
}

/** Names of records may be compressed: a pointer leads backwards, so there is no circle. */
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

/** Bytes before the names that may be compressed in what a record carries, and how many names there are (RFC 3597 section 4). */
const namesIn: ReadonlyMap<number, readonly [before: number, names: number]> = new Map([
  [types.NS, [0, 1]],
  [types.CNAME, [0, 1]],
  [types.PTR, [0, 1]],
  [types.SOA, [0, 2]],
  [types.MX, [2, 1]],
]);

/** With its names written out; as it stands there where they cannot be read. */
function readData(message: string, type: number, from: number, end: number): string {
  const [before, names] = namesIn.get(type) ?? [0, 0];
  let at = from + before;
  let data = message.slice(from, at);
  for (let left = names; 0 < left; left--) {
    const name = readName(message, at);
    if (name === null || end < name.end) return message.slice(from, end);
    data += name.name;
    at = name.end;
  }
  return data + message.slice(at, end);
}

function readOptions(data: string): readonly Option[] | null {
  const options: Option[] = [];
  for (let at = 0; at < data.length; ) {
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
  /** Whether it is a resolver that shall find out, and not a server that should know. */
  readonly isForResolver?: boolean;
  readonly wantsProofs?: boolean;
}

/** A question of ours, to be sent. */
export function writeQuestion(id: number, name: WireName, type: number, wish: QueryOptions = {}): string {
  const flags = wish.isForResolver ? bits.recursion : 0;
  const edns = writeEdns(1232, 0, wish.wantsProofs ?? false, "");
  return `${u16(id)}${u16(flags)}${u16(1)}${u32(0)}${u16(1)}${name}${u16(type)}${u16(1)}${edns}`;
}

/** To whom nothing else is said: the question with a code. */
export function writeError({ id, flags, asked }: Query, code: number): string {
  const head = bits.response | (flags & bits.recursion) | code;
  return `${u16(id)}${u16(head)}${u16(1)}${u32(0)}\0\0${asked}`;
}

/** NOTIFY (RFC 1996): a zone has changed. `soa`: its record, as a message has it. */
export function writeNotify(id: number, zone: WireName, soa: string): string {
  return `${u16(id)}${u16((4 << 11) | bits.authoritative)}${u16(1)}${u16(1)}${u32(0)}${zone}${u16(types.SOA)}\0\x01${soa}`;
}

/** What stands behind the question: made once, sent to everybody who asks the same. */
export interface Body {
  readonly flags: number;
  readonly answers: number;
  readonly authority: number;
  readonly additional: number;
  readonly text: string;
  /** The end of `text` that is left out if the client cannot take it all: addresses that it can also ask for. */
  readonly spareBytes: number;
}

const answerCodes: Readonly<Record<Answer["code"], number>> = {
  found: codes.ok,
  "no-such-name": codes.noSuchName,
  "name-too-long": codes.nameTooLong,
};

export function bodyOf(answer: Answer, name: WireName, withProofs: boolean): Body {
  const write = (sets: readonly OwnedSet[]) =>
    sets.flatMap(({ name: owner, set }) => writeSet(compressed(owner, name), set, withProofs));
  const [answers, authority, additional] = [answer.answers, answer.authority, answer.additional].map(
    write,
  ) as [string[], string[], string[]];
  return {
    flags: (answer.isAuthoritative ? bits.authoritative : 0) | answerCodes[answer.code],
    answers: answers.length,
    authority: authority.length,
    additional: additional.length,
    text: [...answers, ...authority, ...additional].join(""),
    // Without the addresses of a delegation nobody gets on.
    spareBytes: answer.isAuthoritative ? additional.join("").length : 0,
  };
}

export function writeSet(owner: string, set: RecordSetLike, withProofs: boolean): readonly string[] {
  const write = (type: number) => (data: string) =>
    `${owner}${u16(type)}\0\x01${u32(set.ttlSeconds)}${u16(data.length)}${data}`;
  const signatures = withProofs ? (set.signatures ?? []) : [];
  return [...set.data.map(write(set.type)), ...signatures.map(write(types.RRSIG))];
}

type RecordSetLike = OwnedSet["set"];

/** Names share their ends with the question, which stands right behind the header. */
function compressed(name: WireName, asked: WireName): string {
  for (let at = 0; name.charCodeAt(at) !== 0; at += name.charCodeAt(at) + 1) {
    const end = name.slice(at);
    if (isWithin(asked, end))
      return name.slice(0, at) + u16(0xc000 | (headerBytes + asked.length - end.length));
  }
  return name;
}

/** The OPT record of an answer. `code`: of which the header has no room for the upper bits. */
export function writeEdns(udpBytes: number, code: number, wantsProofs: boolean, options: string): string {
  const flags = ((code >>> 4) << 24) | (wantsProofs ? 0x8000 : 0);
  return `\0\0\x29${u16(udpBytes)}${u32(flags)}${u16(options.length)}${options}`;
}

export function writeOption(code: number, value: string): string {
  return u16(code) + u16(value.length) + value;
}
