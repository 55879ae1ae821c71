/**
 * Parses a certificate revocation list (CRL, RFC 5280, section 5). OpenSSL checks CRLs at each handshake, but
 * does not expose their expiry or their entries, which are needed to close existing connections.
 */
import type { X509Certificate } from "node:crypto";

export interface RevocationList {
  /** The issuer's common name, for display. */
  readonly authority: string;
  /** The issuer's normalized distinguished name. */
  readonly issuer: string;
  /** The authority key identifier, or "" if absent. Successive CAs may share a name. */
  readonly issuerKey: string;
  /** thisUpdate and nextUpdate, in Unix milliseconds. `endsAt` is null if the list never expires. */
  readonly madeAt: number;
  readonly endsAt: number | null;
  /** Hexadecimal. */
  readonly serials: ReadonlySet<string>;
  /** Whether this is a delta CRL, which OpenSSL ignores. */
  readonly isDelta: boolean;
}

/** Object identifiers in DER. */
const commonName = "550403";
const entryReason = "551d15";
const deltaIndicator = "551d1b";
const authorityKey = "551d23";
/** The reason code removeFromCRL, which reinstates a certificate. */
const removedFromList = 8;

const tags = {
  integer: 0x02,
  sequence: 0x30,
  wrapped: 0xa0,
  utcTime: 0x17,
  time: 0x18,
  utf8Text: 0x0c,
  wideText: 0x1e,
} as const;

/** Throws unless the input is a DER-encoded CRL. */
export function readList(der: Uint8Array): RevocationList {
  const [, issuer, madeAt, ...rest] = signedFieldsIn(der, tags.integer);
  if (issuer === undefined || madeAt === undefined) throw damaged();
  const endsAt = rest.find(({ tag }) => tag === tags.utcTime || tag === tags.time);
  const entries = rest.find(({ tag }) => tag === tags.sequence);
  const extensions = extensionsIn(
    der,
    rest.find(({ tag }) => tag === tags.wrapped),
  );
  const name = nameIn(der, issuer);
  return {
    authority: name.common,
    issuer: name.whole,
    issuerKey: hexOf(der, extensions.get(authorityKey)),
    madeAt: timeIn(der, madeAt),
    endsAt: endsAt === undefined ? null : timeIn(der, endsAt),
    serials: new Set(entries === undefined ? [] : serialsIn(der, entries)),
    isDelta: extensions.has(deltaIndicator),
  };
}

/** Returns a certificate's serial and issuer. A serial is unique only within one CA. */
export function idOf({ raw }: Pick<X509Certificate, "raw">): {
  readonly serial: string;
  readonly issuer: string;
} {
  const [serial, , issuer] = signedFieldsIn(raw, tags.wrapped);
  if (serial === undefined || issuer === undefined) throw damaged();
  return { serial: hexOf(raw, serial), issuer: nameIn(raw, issuer).whole };
}

/** Returns the signed fields, without the optional version field, whose tag is `version`. */
function signedFieldsIn(der: Uint8Array, version: number): readonly Value[] {
  const [signed] = valuesIn(der, valueAt(der, 0, der.length));
  const fields = signed ? valuesIn(der, signed) : [];
  return fields[0]?.tag === version ? fields.slice(1) : fields;
}

function* serialsIn(der: Uint8Array, entries: Value): Generator<string> {
  for (const entry of valuesIn(der, entries)) {
    const [serial, , extensions] = valuesIn(der, entry);
    const reason = extensions && extensionsIn(der, extensions).get(entryReason);
    if (reason === undefined || der[reason.to - 1] !== removedFromList) yield hexOf(der, serial);
  }
}

/** Maps extension OIDs to values. `found` is the sequence or its explicit wrapper. */
function extensionsIn(der: Uint8Array, found: Value | undefined): ReadonlyMap<string, Value> {
  if (found === undefined) return new Map();
  const [all] = found.tag === tags.wrapped ? valuesIn(der, found) : [found];
  const each = all ? valuesIn(der, all) : [];
  return new Map(
    each.flatMap((one): [string, Value][] => {
      const parts = one.tag === tags.sequence ? valuesIn(der, one) : [];
      const [id, value] = [parts[0], parts.at(-1)];
      return id && value ? [[hexOf(der, id), value]] : [];
    }),
  );
}

/** Normalizes a name's encoding, case and whitespace, as OpenSSL does for comparisons. */
function nameIn(der: Uint8Array, name: Value): { readonly whole: string; readonly common: string } {
  const parts = valuesIn(der, name).flatMap((set) =>
    valuesIn(der, set).map((pair) => {
      const [type, text] = valuesIn(der, pair);
      return { type: hexOf(der, type), text: text ? textIn(der, text) : "" };
    }),
  );
  const plain = (text: string) => text.trim().replaceAll(/\s+/g, " ").toLowerCase();
  return {
    whole: parts.map(({ type, text }) => `${type}=${plain(text)}`).join(),
    common: (parts.findLast(({ type }) => type === commonName) ?? parts.at(-1))?.text ?? "",
  };
}

function textIn(der: Uint8Array, { tag, from, to }: Value): string {
  const bytes = Buffer.from(der.subarray(from, to));
  if (tag === tags.wideText) return bytes.swap16().toString("utf16le");
  return bytes.toString(tag === tags.utf8Text ? "utf8" : "latin1");
}

/** `YYMMDDhhmmssZ` until 2049, or with four digits of the year. */
function timeIn(der: Uint8Array, value: Value): number {
  const digits = textIn(der, value);
  const century = value.tag === tags.time ? "" : digits < "5" ? "20" : "19";
  const time = Date.parse(
    `${century}${digits}`.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, "$1-$2-$3T$4:$5:$6Z"),
  );
  if (Number.isNaN(time)) throw damaged();
  return time;
}

function hexOf(der: Uint8Array, value: Value | undefined): string {
  return value === undefined
    ? ""
    : Buffer.from(der.buffer, der.byteOffset + value.from, value.to - value.from).toString("hex");
}

/** Where the content of a value begins and ends. */
interface Value {
  readonly tag: number;
  readonly from: number;
  readonly to: number;
}

function valuesIn(der: Uint8Array, { from, to }: Value): readonly Value[] {
  const found: Value[] = [];
  for (let at = from; at < to; at = (found.at(-1) as Value).to) found.push(valueAt(der, at, to));
  return found;
}

function valueAt(der: Uint8Array, at: number, end: number): Value {
  const [tag = 0, short = 0] = [der[at], der[at + 1]];
  let from = at + 2;
  let length = short;
  if (short & 0x80) {
    length = 0;
    for (const last = from + (short & 0x7f); from < last; from++) length = length * 256 + (der[from] ?? 0);
  }
  if (short === 0x80 || end < from + length) throw damaged();
  return { tag, from, to: from + length };
}

function damaged(): Error {
  return new Error("a list of revoked certificates is damaged, or not in DER");
}
