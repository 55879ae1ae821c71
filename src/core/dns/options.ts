/** Options of EDNS that we understand: who asked for whom (client subnet), and who has asked before (cookies). */
import { type Option, writeOption } from "./message.ts";
import { formatIpv6, readU32, u8, u32 } from "./record.ts";
import type { Client } from "./views.ts";

const optionCodes = { serverName: 3, clientSubnet: 8, cookie: 10 } as const;

/** Eight bytes that only who knows our secret can make of a text. */
export type CookieMac = (text: string) => string;

/** RFC 7871 section 6: null: none; `malformed`: the option is not valid. */
export function readSubnet(
  options: readonly Option[],
): (Client & { readonly value: string }) | null | "malformed" {
  const value = options.find(({ code }) => code === optionCodes.clientSubnet)?.value;
  if (value === undefined) return null;
  const [family, bits] = [value.charCodeAt(1), value.charCodeAt(2)];
  const size = value.startsWith("\0\x01") ? 4 : value.startsWith("\0\x02") ? 16 : 0;
  const given = value.slice(4);
  const isWhole = size > 0 && bits <= 8 * size && given.length === Math.ceil(bits / 8);
  // What lies behind the told part is zero, or it would be told after all.
  const rest = bits % 8 === 0 ? 0 : given.charCodeAt(given.length - 1) & (0xff >> (bits % 8));
  if (!isWhole || rest !== 0 || value.charCodeAt(3) !== 0) return "malformed";
  const bytes = Array.from(given.padEnd(size, "\0"), (character) => character.charCodeAt(0));
  return { address: family === 1 ? bytes.join(".") : formatIpv6(bytes), bits, value };
}

export function writeSubnet(value: string, scopeBits: number): string {
  const told = value.slice(0, 3) + u8(scopeBits) + value.slice(4);
  return writeOption(optionCodes.clientSubnet, told);
}

export type Cookie =
  | { readonly kind: "none" | "malformed" }
  /** `isOurs`: it came back from the address that got it. `option`: the option of the answer. */
  | { readonly kind: "shown"; readonly isOurs: boolean; readonly option: string };

/** RFC 9018 section 4.3: an hour old at most, five minutes ahead of our clock; beyond half an hour a new one is given. */
const cookieMaxSeconds = 3600;
const renewedAfterSeconds = 1800;
const aheadMaxSeconds = 300;

export function readCookie(
  options: readonly Option[],
  address: string,
  nowSeconds: number,
  seal: CookieMac,
): Cookie {
  const value = options.find(({ code }) => code === optionCodes.cookie)?.value;
  if (value === undefined) return { kind: "none" };
  if (value.length !== 8 && (value.length < 16 || 40 < value.length)) return { kind: "malformed" };
  const client = value.slice(0, 8);
  const age = value.length === 24 ? nowSeconds - readU32(value, 12) : Number.POSITIVE_INFINITY;
  const isFresh = -aheadMaxSeconds <= age && age <= cookieMaxSeconds;
  const isOurs = isFresh && value.slice(8) === serverCookie(client, address, readU32(value, 12), seal);
  const told =
    isOurs && age < renewedAfterSeconds ? value : client + serverCookie(client, address, nowSeconds, seal);
  return { kind: "shown", isOurs, option: writeOption(optionCodes.cookie, told) };
}

/** Laid out as RFC 9018 has it, so that edges that share a secret know one another's. */
function serverCookie(client: string, address: string, seconds: number, seal: CookieMac): string {
  const head = `\x01\0\0\0${u32(seconds)}`;
  return head + seal(client + head + address);
}

/** NSID (RFC 5001): which of several servers with one address it was. */
export function writeServerName(options: readonly Option[], name: string): string {
  return options.some(({ code }) => code === optionCodes.serverName)
    ? writeOption(optionCodes.serverName, name)
    : "";
}

/** For a response to a resolver that tells what it knows: never more than this fits into one packet (DNS flag day 2020). */
export const udpMaxBytes = 1232;

export function udpBytesFor(offered: number | undefined): number {
  return Math.min(udpMaxBytes, Math.max(512, offered ?? 512));
}
