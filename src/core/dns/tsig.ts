/** TSIG (RFC 8945): shared-key signatures that authenticate zone transfers and updates. */
import type { Query, Resource } from "./message.ts";
import { readName } from "./message.ts";
import { parseName, type WireName } from "./name.ts";
import { readU16, readU32, types, u16, u32 } from "./record.ts";

export interface TsigKey {
  readonly name: WireName;
  /** As OpenSSL names it: `sha256`. */
  readonly hash: string;
  /** Base64. */
  readonly secret: string;
}

/** HMAC of bytes with a key's secret. */
export type Mac = (key: TsigKey, bytes: string) => string;

/** The allowed clock skew (RFC 8945 section 10). */
const fudgeSeconds = 300;
const errors = { badSignature: 16, badKey: 17, badTime: 18 } as const;

/** `key "name" { algorithm hmac-sha256; secret "..."; };` as BIND and Knot write it, or `hmac-sha256:name:secret` as `dig -y` takes it. */
export function parseTsigKey(text: string): TsigKey | null {
  const clause =
    /key\s+"?([^"\s{]+)"?\s*\{[^}]*algorithm\s+"?hmac-(sha\d+)"?\s*;[^}]*secret\s+"?([A-Za-z0-9+/=]+)"?\s*;/i.exec(
      text,
    );
  const short = /^\s*#?\s*hmac-(sha\d+):([^:\s]+):([A-Za-z0-9+/=]+)\s*$/im.exec(text);
  const fields = clause ? [clause[1], clause[2], clause[3]] : short ? [short[2], short[1], short[3]] : null;
  if (fields === null) return null;
  const [keyName = "", hash = "", secret = ""] = fields;
  const name = parseName(`${keyName.replace(/\.$/, "")}.`);
  return name === null ? null : { name, hash: hash.toLowerCase(), secret };
}

export interface SignedBefore {
  /** The MAC of the query, or of the previous message in a multi-message response. */
  readonly mac: string;
  /** True for all but the first message of a response. */
  readonly isFollowing: boolean;
}

export interface SignedMessage {
  readonly message: string;
  readonly mac: string;
}

export function signMessage(
  message: string,
  key: TsigKey,
  nowSeconds: number,
  hmac: Mac,
  previous: SignedBefore | null = null,
  error = 0,
): SignedMessage {
  const timers = time48(nowSeconds) + u16(fudgeSeconds);
  const mac = hmac(key, macInput(message, key, timers, error, previous));
  return { message: withRecord(message, key.name, algorithmOf(key), timers, mac, error), mac };
}

export type TsigVerification =
  | { readonly kind: "valid"; readonly key: TsigKey; readonly mac: string }
  /** `answer` appends the TSIG error record to a response. */
  | { readonly kind: "invalid"; readonly answer: (message: string) => string };

/** Verifies the TSIG record at the end of a query. */
export function verifyQuery(
  message: string,
  { tsig, id }: Query,
  keys: readonly TsigKey[],
  nowSeconds: number,
  hmac: Mac,
): TsigVerification {
  const parsed = tsig && readTsig(tsig);
  const invalid = (error: number): TsigVerification => ({
    kind: "invalid",
    answer: (response) =>
      withRecord(
        response,
        tsig?.name ?? "\0",
        parsed?.algorithm ?? "\0",
        time48(nowSeconds) + u16(fudgeSeconds),
        "",
        error,
      ),
  });
  if (!tsig || !parsed) return invalid(errors.badSignature);
  const key = keys.find((each) => each.name === tsig.name && algorithmOf(each) === parsed.algorithm);
  if (key === undefined) return invalid(errors.badKey);
  const unsigned = withoutRecord(message, tsig.at, id);
  if (hmac(key, macInput(unsigned, key, parsed.timers, 0, null)) !== parsed.mac)
    return invalid(errors.badSignature);
  if (parsed.fudge < Math.abs(nowSeconds - parsed.seconds))
    return {
      kind: "invalid",
      answer: (response) =>
        signMessage(response, key, nowSeconds, hmac, { mac: parsed.mac, isFollowing: false }, errors.badTime)
          .message,
    };
  return { kind: "valid", key, mac: parsed.mac };
}

/**
 * Verifies a response to the query that was signed with `mac`. `tsig.at` is the offset of its TSIG record.
 */
export function hasValidSignature(
  response: string,
  tsig: Resource & { readonly at: number },
  key: TsigKey,
  mac: string,
  hmac: Mac,
): boolean {
  const parsed = readTsig(tsig);
  if (parsed === null || tsig.name !== key.name) return false;
  const unsigned = withoutRecord(response, tsig.at, readU16(response, 0));
  return (
    hmac(key, macInput(unsigned, key, parsed.timers, parsed.error, { mac, isFollowing: false })) ===
    parsed.mac
  );
}

function macInput(
  message: string,
  key: TsigKey,
  timers: string,
  error: number,
  previous: SignedBefore | null,
): string {
  const prior = previous === null ? "" : u16(previous.mac.length) + previous.mac;
  if (previous?.isFollowing) return prior + message + timers;
  return `${prior}${message}${key.name}\0\xff\0\0\0\0${algorithmOf(key)}${timers}${u16(error)}\0\0`;
}

function algorithmOf({ hash }: TsigKey): WireName {
  return parseName(`hmac-${hash}.`) as WireName;
}

function time48(seconds: number): string {
  return u16(Math.floor(seconds / 2 ** 32)) + u32(seconds);
}

function withRecord(
  message: string,
  name: WireName,
  algorithm: WireName,
  timers: string,
  mac: string,
  error: number,
): string {
  const data = `${algorithm}${timers}${u16(mac.length)}${mac}${message.slice(0, 2)}${u16(error)}\0\0`;
  const record = `${name}${u16(types.TSIG)}\0\xff\0\0\0\0${u16(data.length)}${data}`;
  return message.slice(0, 10) + u16(readU16(message, 10) + 1) + message.slice(12) + record;
}

function withoutRecord(message: string, at: number, id: number): string {
  return u16(id) + message.slice(2, 10) + u16(readU16(message, 10) - 1) + message.slice(12, at);
}

function readTsig({ data }: Resource) {
  const algorithm = readName(data, 0);
  if (algorithm === null || data.length < algorithm.end + 10) return null;
  const at = algorithm.end;
  const end = at + 10 + readU16(data, at + 8);
  if (data.length < end + 6) return null;
  return {
    algorithm: algorithm.name,
    timers: data.slice(at, at + 8),
    seconds: readU16(data, at) * 2 ** 32 + readU32(data, at + 2),
    fudge: readU16(data, at + 6),
    mac: data.slice(at + 10, end),
    error: readU16(data, end + 2),
  };
}
