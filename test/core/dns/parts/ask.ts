/** A minimal resolver for tests: writes queries and parses responses in the string encoding of `core/dns`. */

import { type Resource, readResource } from "../../../../src/core/dns/message.ts";
import { formatName, parseName } from "../../../../src/core/dns/name.ts";
import { typeName, types, u16, u32 } from "../../../../src/core/dns/record.ts";

export interface Asked {
  readonly id?: number;
  readonly flags?: number;
  /** null: a query without EDNS. */
  readonly edns?: {
    readonly bytes?: number;
    readonly version?: number;
    readonly flags?: number;
    readonly options?: string;
  } | null;
}

export function ask(name: string, type: number, { id = 7, flags = 0, edns = {} }: Asked = {}): string {
  const question = `${parseName(`${name}.`)}${u16(type)}\0\x01`;
  const header = u16(id) + u16(flags) + u16(1) + u16(0) + u16(0) + u16(edns ? 1 : 0);
  if (edns === null) return header + question;
  const { bytes = 1232, version = 0, options = "" } = edns;
  return `${header}${question}\0${u16(types.OPT)}${u16(bytes)}${u32((version << 16) | (edns.flags ?? 0))}${u16(options.length)}${options}`;
}

export interface Told {
  readonly flags: number;
  /** Includes the extended bits of EDNS. */
  readonly code: number;
  readonly answers: readonly Resource[];
  readonly authority: readonly Resource[];
  readonly additional: readonly Resource[];
  readonly opt: Resource | null;
}

export function read(message: string): Told {
  const count = (at: number) => message.charCodeAt(at) * 256 + message.charCodeAt(at + 1);
  let at = 12;
  if (count(4) === 1) {
    while (message.charCodeAt(at) !== 0) at += message.charCodeAt(at) + 1;
    at += 5;
  }
  const section = (length: number): readonly Resource[] =>
    Array.from({ length }, () => {
      const found = readResource(message, at);
      if (found === null) throw new Error(`no record at byte ${at}`);
      at = found.end;
      return found.resource;
    });
  const [answers, authority, last] = [section(count(6)), section(count(8)), section(count(10))];
  if (at !== message.length) throw new Error(`${message.length - at} bytes follow the last record`);
  const opt = last.find(({ type }) => type === types.OPT) ?? null;
  const upper = opt ? (opt.ttl >>> 24) << 4 : 0;
  return {
    flags: count(2),
    code: (count(2) & 15) | upper,
    answers,
    authority,
    additional: last.filter((each) => each !== opt),
    opt,
  };
}

/** `www.shop.example.com. 5 A 192.0.2.1`. Data other than addresses and names is in hexadecimal. */
export function show({ name, ttl, type, data }: Resource): string {
  return `${formatName(name)} ${ttl} ${typeName(type)} ${showData(type, data)}`;
}

function showData(type: number, data: string): string {
  const bytes = Array.from(data, (character) => character.charCodeAt(0));
  if (type === types.A) return bytes.join(".");
  if (type === types.CNAME || type === types.NS) return formatName(data);
  return bytes.map((byte) => byte.toString(16).padStart(2, "0")).join("");
}
