/** The supported EDNS options: client subnet, cookies and NSID. */
import { type Option, writeOption } from "./message.ts";
import { formatIpv6, readU32, u8, u32 } from "./record.ts";
import type { Client } from "./views.ts";

const optionCodes = { serverName: 3, clientSubnet: 8, cookie: 10 } as const;

/** Computes an 8-byte MAC with the server's secret. */
export type CookieMac = (text: string) => string;

/** Parses the client subnet option (RFC 7871 section 6). Returns null if it is absent. */
export function readSubnet(
  options: readonly Option[],
): (Client & { readonly value: string }) | null | "malformed" {
  const value = options.find(({ code }) => code === optionCodes.clientSubnet)?.value;
  if (value === undefined) return null;
  const [family, bits] = [value.charCodeAt(1), value.charCodeAt(2)];
  const size = value.startsWith("\0\x01") ? 4 : value.startsWith("\0\x02") ? 16 : 0;
  const prefix = value.slice(4);
  const isWellFormed = size > 0 && bits <= 8 * size && prefix.length === Math.ceil(bits / 8);
  // Address bits beyond the prefix length must be zero.
  const hostBits = bits % 8 === 0 ? 0 : prefix.charCodeAt(prefix.length - 1) & (0xff >> (bits % 8));
  if (!isWellFormed || hostBits !== 0 || value.charCodeAt(3) !== 0) return "malformed";
  const bytes = Array.from(prefix.padEnd(size, "\0"), (character) => character.charCodeAt(0));
  return { address: family === 1 ? bytes.join(".") : formatIpv6(bytes), bits, value };
}

export function writeSubnet(value: string, scopeBits: number): string {
  const optionData = value.slice(0, 3) + u8(scopeBits) + value.slice(4);
  return writeOption(optionCodes.clientSubnet, optionData);
}

export type Cookie =
  | { readonly kind: "none" | "malformed" }
  /** `isOurs` means that the server cookie is valid for this address. `option` goes into the response. */
  | { readonly kind: "shown"; readonly isOurs: boolean; readonly option: string };

/**
 * A cookie may be an hour old or five minutes ahead, and is renewed after 30 minutes (RFC 9018 section 4.3).
 */
const cookieMaxSeconds = 3600;
const renewedAfterSeconds = 1800;
const clockSkewMaxSeconds = 300;

export function readCookie(
  options: readonly Option[],
  address: string,
  nowSeconds: number,
  mac: CookieMac,
): Cookie {
  const value = options.find(({ code }) => code === optionCodes.cookie)?.value;
  if (value === undefined) return { kind: "none" };
  if (value.length !== 8 && (value.length < 16 || 40 < value.length)) return { kind: "malformed" };
  const client = value.slice(0, 8);
  const age = value.length === 24 ? nowSeconds - readU32(value, 12) : Number.POSITIVE_INFINITY;
  const isFresh = -clockSkewMaxSeconds <= age && age <= cookieMaxSeconds;
  const isOurs = isFresh && value.slice(8) === serverCookie(client, address, readU32(value, 12), mac);
  const optionData =
    isOurs && age < renewedAfterSeconds ? value : client + serverCookie(client, address, nowSeconds, mac);
  return { kind: "shown", isOurs, option: writeOption(optionCodes.cookie, optionData) };
}

/** Uses the layout of RFC 9018, so that edges with the same secret accept each other's cookies. */
function serverCookie(client: string, address: string, seconds: number, mac: CookieMac): string {
  const head = `\x01\0\0\0${u32(seconds)}`;
  return head + mac(client + head + address);
}

/** NSID (RFC 5001) identifies one of several servers that share an address. */
export function writeServerName(options: readonly Option[], name: string): string {
  return options.some(({ code }) => code === optionCodes.serverName)
    ? writeOption(optionCodes.serverName, name)
    : "";
}

/** The largest UDP payload that avoids fragmentation (DNS flag day 2020). */
export const udpMaxBytes = 1232;

export function udpBytesFor(offered: number | undefined): number {
  return Math.min(udpMaxBytes, Math.max(512, offered ?? 512));
}
