/** DNS record types, and their RDATA in presentation and wire format (one character per byte). */
import { parseIp } from "../model/traffic/network.ts";
import { formatName, parseName, readEscape, type WireName } from "./name.ts";

export const types = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  PTR: 12,
  HINFO: 13,
  MX: 15,
  TXT: 16,
  RP: 17,
  AFSDB: 18,
  AAAA: 28,
  SRV: 33,
  NAPTR: 35,
  DNAME: 39,
  OPT: 41,
  DS: 43,
  SSHFP: 44,
  RRSIG: 46,
  NSEC: 47,
  DNSKEY: 48,
  TLSA: 52,
  SMIMEA: 53,
  CDS: 59,
  CDNSKEY: 60,
  OPENPGPKEY: 61,
  SVCB: 64,
  HTTPS: 65,
  SPF: 99,
  TSIG: 250,
  IXFR: 251,
  AXFR: 252,
  ANY: 255,
  URI: 256,
  CAA: 257,
} as const;

/** All records of one name and type. */
export interface RecordSet {
  readonly type: number;
  readonly ttlSeconds: number;
  /** Each record's RDATA, sorted and without duplicates. */
  readonly data: readonly string[];
  /** The RDATA of the set's RRSIG records, if the zone is signed. */
  readonly signatures?: readonly string[];
}

export function recordSet(type: number, ttlSeconds: number, data: readonly string[]): RecordSet {
  return { type, ttlSeconds, data: [...new Set(data)].sort() };
}

export function u8(value: number): string {
  return String.fromCharCode(value & 0xff);
}

export function u16(value: number): string {
  return u8(value >>> 8) + u8(value);
}

export function u32(value: number): string {
  return u16(value >>> 16) + u16(value);
}

export function readU32(bytes: string, at: number): number {
  return bytes.charCodeAt(at) * 2 ** 24 + (readU16(bytes, at + 1) << 8) + bytes.charCodeAt(at + 3);
}

export function readU16(bytes: string, at: number): number {
  return (bytes.charCodeAt(at) << 8) | bytes.charCodeAt(at + 1);
}

type Part = "u8" | "u16" | "u32" | "span" | "name" | "string" | "text" | "ip4" | "ip6";

type VariadicPart = "string..." | "hex..." | "base64..." | "params...";

/** Each type's RDATA fields, in order. A last field with `...` takes all remaining tokens. */
const rdataFormats: Readonly<Record<string, readonly (Part | VariadicPart)[]>> = {
  A: ["ip4"],
  AAAA: ["ip6"],
  NS: ["name"],
  CNAME: ["name"],
  DNAME: ["name"],
  PTR: ["name"],
  MX: ["u16", "name"],
  SRV: ["u16", "u16", "u16", "name"],
  SOA: ["name", "name", "u32", "span", "span", "span", "span"],
  TXT: ["string..."],
  HINFO: ["string", "string"],
  CAA: ["u8", "string", "text"],
  NAPTR: ["u16", "u16", "string", "string", "string", "name"],
  SSHFP: ["u8", "u8", "hex..."],
  TLSA: ["u8", "u8", "u8", "hex..."],
  SMIMEA: ["u8", "u8", "u8", "hex..."],
  OPENPGPKEY: ["base64..."],
  SPF: ["string..."],
  RP: ["name", "name"],
  AFSDB: ["u16", "name"],
  URI: ["u16", "u16", "text"],
  DS: ["u16", "u8", "u8", "hex..."],
  SVCB: ["u16", "name", "params..."],
  HTTPS: ["u16", "name", "params..."],
};

/** Types that a zone file may name; others are written as `TYPE999 \# 2 ab01` (RFC 3597). */
export function typeNamed(word: string): number | null {
  const name = word.toUpperCase();
  if (Object.hasOwn(rdataFormats, name)) return types[name as keyof typeof types];
  const typeNumber = /^TYPE(\d{1,5})$/.exec(name)?.[1];
  return typeNumber !== undefined && Number(typeNumber) < 65536 ? Number(typeNumber) : null;
}

export function typeName(type: number): string {
  return Object.entries(types).find(([, value]) => value === type)?.[0] ?? `TYPE${type}`;
}

/** Parses RDATA from zone file tokens. Returns null if they are invalid for the type. */
export function parseData(type: number, words: readonly string[], origin: WireName): string | null {
  if (words[0] === "\\#") return parseGeneric(words.slice(1));
  const format = rdataFormats[typeName(type)];
  if (format === undefined) return null;
  let bytes = "";
  for (const [at, part] of format.entries()) {
    const rest = words.slice(at);
    const encoded = part.endsWith("...")
      ? parseVariadic(part, rest)
      : rest[0] === undefined
        ? null
        : parsePart(part as Part, rest[0], origin);
    if (encoded === null) return null;
    bytes += encoded;
  }
  const isVariadic = format.at(-1)?.endsWith("...") === true;
  return (isVariadic || words.length === format.length) && bytes.length < 65536 ? bytes : null;
}

const partNames: Readonly<Record<Part | VariadicPart, string>> = {
  u8: "NUMBER",
  u16: "NUMBER",
  u32: "NUMBER",
  span: "TIME",
  name: "NAME",
  string: "TEXT",
  text: "TEXT",
  ip4: "IPV4-ADDRESS",
  ip6: "IPV6-ADDRESS",
  "string...": "TEXT...",
  "hex...": "HEX",
  "base64...": "BASE64",
  "params...": "[KEY=VALUE...]",
};

/** Describes a type's RDATA syntax, such as `NUMBER NAME`. */
export function describeData(type: number): string {
  return rdataFormats[typeName(type)]?.map((part) => partNames[part]).join(" ") ?? "\\# LENGTH HEX";
}

/**
 * Formats RDATA for display: addresses, names, DS and the SOA serial. Other types are shown in hexadecimal.
 */
export function formatData(type: number, data: string): string {
  const bytes = Array.from(data, (character) => character.charCodeAt(0));
  switch (type) {
    case types.A:
      return bytes.join(".");
    case types.AAAA:
      return formatIpv6(bytes);
    case types.NS:
    case types.CNAME:
      return formatName(data).slice(0, -1);
    case types.SOA:
      return String(readU32(data, data.length - 20));
    case types.DS:
      return `${readU16(data, 0)} ${bytes[2]} ${bytes[3]} ${hexText(bytes.slice(4))}`;
    default:
      return hexText(bytes);
  }
}

function hexText(bytes: readonly number[]): string {
  return bytes.map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Compresses the longest run of zeros (RFC 5952). */
export function formatIpv6(bytes: readonly number[]): string {
  const words = Array.from({ length: 8 }, (_, at) =>
    (((bytes[2 * at] as number) << 8) | (bytes[2 * at + 1] as number)).toString(16),
  );
  const zeroRuns = [...words.join(":").matchAll(/(?:^|:)0(?::0)+(?=:|$)/g)].map(([row]) => row);
  const longest = zeroRuns.sort((a, b) => b.length - a.length)[0];
  return longest === undefined
    ? words.join(":")
    : words.join(":").replace(longest, "::").replace(":::", "::");
}

function parseGeneric([length, ...hex]: readonly string[]): string | null {
  const bytes = hexBytes(hex.join(""));
  return bytes !== null && Number(length) === bytes.length ? bytes : null;
}

function parseVariadic(part: string, words: readonly string[]): string | null {
  if (part === "hex...") return hexBytes(words.join("")) || null;
  if (part === "base64...") return base64Bytes(words.join("")) || null;
  if (part === "params...") return parseParams(words);
  const strings = words.map(longString);
  return strings.length === 0 || strings.includes(null) ? null : strings.join("");
}

function parsePart(part: Part, word: string, origin: WireName): string | null {
  switch (part) {
    case "u8":
      return encodeNumber(word, 0xff, u8);
    case "u16":
      return encodeNumber(word, 0xffff, u16);
    case "u32":
      return encodeNumber(word, 0xffffffff, u32);
    case "span": {
      const seconds = parseTtl(word);
      return seconds === null ? null : u32(seconds);
    }
    case "name":
      return parseName(word, origin);
    case "string":
      return characterString(word);
    case "text":
      return withoutEscapes(word);
    case "ip4":
      return addressBytes(word, 4);
    case "ip6":
      return addressBytes(word, 6);
    default:
      return part satisfies never;
  }
}

function encodeNumber(text: string, max: number, write: (value: number) => string): string | null {
  return /^\d{1,10}$/.test(text) && Number(text) <= max ? write(Number(text)) : null;
}

/** `300`, `5m`, `1h30m`, in seconds; at most 2^31 - 1 (RFC 2181 section 8). */
export function parseTtl(text: string): number | null {
  if (!/^(\d+[smhdw]?)+$/i.test(text) || 20 < text.length) return null;
  const units: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };
  let seconds = 0;
  for (const [, count, unit = "s"] of text.matchAll(/(\d+)([smhdw]?)/gi))
    seconds += Number(count) * (units[unit.toLowerCase()] ?? 1);
  return seconds < 2 ** 31 ? seconds : null;
}

function withoutEscapes(text: string): string | null {
  let bytes = "";
  for (let at = 0; at < text.length; at++) {
    if (text[at] !== "\\") {
      bytes += text[at];
      continue;
    }
    const escaped = readEscape(text, at);
    if (escaped === null) return null;
    bytes += escaped.character;
    at = escaped.end - 1;
  }
  return bytes;
}

function characterString(text: string): string | null {
  const bytes = withoutEscapes(text);
  return bytes === null || 255 < bytes.length ? null : u8(bytes.length) + bytes;
}

/** Splits text into 255-byte strings, which readers concatenate (RFC 7208 section 3.3). */
function longString(text: string): string | null {
  const bytes = withoutEscapes(text);
  if (bytes === null) return null;
  const parts = bytes.match(/.{1,255}/gs) ?? [""];
  return parts.map((part) => u8(part.length) + part).join("");
}

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

function base64Bytes(text: string): string | null {
  if (!/^([0-9a-z+/]{4})*([0-9a-z+/]{2}==|[0-9a-z+/]{3}=)?$/i.test(text)) return null;
  const groups = text.match(/.{4}/g) ?? [];
  const bytes = groups.map((group) => {
    const value = Array.from(group).reduce(
      (sum, digit) => sum * 64 + Math.max(0, base64Digits.indexOf(digit)),
      0,
    );
    return u32(value).slice(1, 4 - (group.split("=").length - 1));
  });
  return bytes.join("");
}

function hexBytes(text: string): string | null {
  if (!/^([0-9a-f]{2})*$/i.test(text)) return null;
  return text.replace(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16)));
}

/** Returns 4 or 16 bytes, or null if the text is not an address of that family. */
export function addressBytes(text: string, family: 4 | 6): string | null {
  const words = parseIp(text);
  if (words === null || text.includes("%") || text.includes(":") !== (family === 6)) return null;
  return (family === 4 ? words.slice(6) : words).map(u16).join("");
}

const paramKeys = ["mandatory", "alpn", "no-default-alpn", "port", "ipv4hint", "ech", "ipv6hint"] as const;

/** Parameters of SVCB and HTTPS (RFC 9460 section 2.1), in the order of their keys. */
function parseParams(words: readonly string[]): string | null {
  const params = new Map<number, string>();
  for (const text of words) {
    const equals = text.indexOf("=");
    const name = equals < 0 ? text : text.slice(0, equals);
    const value = equals < 0 ? "" : text.slice(equals + 1).replace(/^"(.*)"$/, "$1");
    const key = keyOf(name);
    const bytes = key === null ? null : paramBytes(key, value);
    if (key === null || bytes === null || params.has(key)) return null;
    params.set(key, bytes);
  }
  return [...params]
    .sort(([a], [b]) => a - b)
    .map(([key, bytes]) => u16(key) + u16(bytes.length) + bytes)
    .join("");
}

function keyOf(name: string): number | null {
  const known = paramKeys.indexOf(name as (typeof paramKeys)[number]);
  if (0 <= known) return known;
  const other = /^key(\d{1,5})$/.exec(name)?.[1];
  return other !== undefined && Number(other) < 65535 ? Number(other) : null;
}

function paramBytes(key: number, value: string): string | null {
  const items = value.split(",");
  const parseItems = (read: (item: string) => string | null): string | null => {
    const parts = items.map(read);
    return parts.includes(null) ? null : parts.join("");
  };
  switch (paramKeys[key]) {
    case "mandatory":
      return parseItems((item) => {
        const itemKey = keyOf(item);
        return itemKey === null || itemKey === 0 ? null : u16(itemKey);
      });
    case "alpn":
      return parseItems((item) => (item === "" ? null : characterString(item)));
    case "no-default-alpn":
      return value === "" ? "" : null;
    case "port":
      return encodeNumber(value, 0xffff, u16);
    case "ipv4hint":
      return parseItems((item) => addressBytes(item, 4));
    case "ipv6hint":
      return parseItems((item) => addressBytes(item, 6));
    case "ech":
      return null;
    default:
      return withoutEscapes(value);
  }
}
