/**
 * Signs a zone with DNSSEC (RFC 4034, RFC 4035), using Ed25519 (RFC 8080) or RSA (RFC 5702).
 *
 * - Signatures are deterministic, so edges with the same key and validity period produce identical ones.
 * - Signatures are cached. A new routing table costs one for the SOA record, and one for each changed RRset.
 */
import { compareNames, isWithin, labelsOf, parentOf, type WireName } from "./name.ts";
import { type RecordSet, recordSet, types, u8, u16, u32 } from "./record.ts";
import { cutAbove, negativeTtlOf, type Zone, type ZoneNode } from "./zone.ts";

export interface Signer {
  /** DNSKEY RDATA. The first key signs. */
  readonly keys: readonly string[];
  readonly sign: (bytes: string) => string;
  /** The signatures' inception and expiration, in Unix seconds. */
  readonly from: number;
  readonly until: number;
}

const keyTtlSeconds = 300;
/** Enough for the RRsets of a large zone and its views. */
const cachedMax = 100_000;

/** Both algorithms are deterministic. */
export const algorithms = { rsaSha256: 8, ed25519: 15 } as const;

/** Encodes DNSKEY RDATA. Flags 257 mean zone key and secure entry point. */
export function keyData(algorithm: number, publicKey: string): string {
  return `${u16(257)}\x03${u8(algorithm)}${publicKey}`;
}

function algorithmOf(key: string): number {
  return key.charCodeAt(3);
}

/** RFC 4034 appendix B. */
export function keyTagOf(data: string): number {
  let sum = 0;
  for (let at = 0; at < data.length; at++) sum += data.charCodeAt(at) << (at % 2 === 0 ? 8 : 0);
  return (sum + (sum >>> 16)) & 0xffff;
}

/** Encodes the RDATA of the parent's DS record. `digest` computes SHA-256. */
export function delegationData(origin: WireName, key: string, digest: (bytes: string) => string): string {
  return u16(keyTagOf(key)) + u8(algorithmOf(key)) + u8(2) + digest(origin + key);
}

/** Keeps signatures from one table to the next. */
export class ZoneSigner {
  readonly #signer: Signer;
  readonly #cache = new Map<string, string>();

  constructor(signer: Signer) {
    this.#signer = signer;
  }

  sign(zone: Zone): Zone {
    const nodes = new Map<WireName, Map<number, RecordSet>>(
      [...zone.nodes].map(([name, node]) => [name, new Map(node)]),
    );
    nodes.get(zone.origin)?.set(types.DNSKEY, recordSet(types.DNSKEY, keyTtlSeconds, this.#signer.keys));
    const ttlSeconds = negativeTtlOf(zone);
    const chain = [...nodes]
      .filter(([name, node]) => node.size > 0 && !isBelowCut(zone, name))
      .map(([name]) => name)
      .sort(compareNames);
    for (const [at, name] of chain.entries()) {
      const node = nodes.get(name) as Map<number, RecordSet>;
      const isCut = name !== zone.origin && node.has(types.NS);
      const signed = [...node.keys()].filter((type) => !isCut || type === types.NS || type === types.DS);
      const next = chain[(at + 1) % chain.length] as WireName;
      const data = next + bitmapOf([...signed, types.RRSIG, types.NSEC]);
      node.set(types.NSEC, recordSet(types.NSEC, ttlSeconds, [data]));
      for (const [type, set] of node)
        if (!isCut || type === types.DS || type === types.NSEC)
          node.set(type, { ...set, signatures: [this.#signatureOf(zone.origin, name, set)] });
    }
    return { ...zone, nodes: nodes as ReadonlyMap<WireName, ZoneNode>, chain };
  }

  #signatureOf(origin: WireName, name: WireName, { type, ttlSeconds, data }: RecordSet): string {
    const { keys, from, until, sign } = this.#signer;
    const key = keys[0] as string;
    // Only the first label can be a wildcard.
    const labels = labelsOf(name).length - (name.startsWith("\x01*") ? 1 : 0);
    const head = `${u16(type)}${u8(algorithmOf(key))}${u8(labels)}${u32(ttlSeconds)}${u32(until)}${u32(from)}${u16(keyTagOf(key))}${origin}`;
    const records = data.map(
      (each) => `${name}${u16(type)}\0\x01${u32(ttlSeconds)}${u16(each.length)}${each}`,
    );
    const text = head + records.join("");
    const signature = this.#cache.get(text) ?? head + sign(text);
    if (cachedMax <= this.#cache.size) this.#cache.clear();
    this.#cache.set(text, signature);
    return signature;
  }
}

function isBelowCut(zone: Zone, name: WireName): boolean {
  return (
    name !== zone.origin && isWithin(parentOf(name), zone.origin) && cutAbove(zone, parentOf(name)) !== null
  );
}

/** RFC 4034 section 4.1.2. */
function bitmapOf(recordTypes: readonly number[]): string {
  const windows = new Map<number, number[]>();
  for (const type of recordTypes) {
    const bytes = windows.get(type >>> 8) ?? [];
    const at = (type & 0xff) >>> 3;
    while (bytes.length <= at) bytes.push(0);
    bytes[at] = (bytes[at] as number) | (0x80 >>> (type & 7));
    windows.set(type >>> 8, bytes);
  }
  return [...windows]
    .sort(([a], [b]) => a - b)
    .map(([window, bytes]) => u8(window) + u8(bytes.length) + String.fromCharCode(...bytes))
    .join("");
}
