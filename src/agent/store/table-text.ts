/**
 * Text form of a signed routing table in the control store.
 *
 * A table is plain JSON, up to 256 KiB. In a larger one the services are `packed`: JSON, deflated, in
 * base64. They are similar, so two thousand take some 50 KB instead of megabytes.
 */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import type { SignedTable } from "../../core/model/routing.ts";
import { storeLimits } from "../../ports/store.ts";

const plainBytesMax = 256 * 1024;

export const tableBytesMax = storeLimits.valueBytesMax;

/** Limit for unpacked services. No table is larger, and an invalid record cannot fill the memory. */
const unpackedBytesMax = 256 * 2 ** 20;

export function encodeTable(signed: SignedTable): string {
  const plain = JSON.stringify(signed);
  if (Buffer.byteLength(plain) <= plainBytesMax) return plain;
  const { services, ...head } = signed.table;
  // Level 1 takes 3 ms for 2 MB, while edges wait for the table. Level 6 takes twenty times as long and saves a tenth.
  const packed = deflateRawSync(JSON.stringify(services), { level: 1 }).toString("base64");
  return JSON.stringify({ ...signed, table: { ...head, services: {} }, packed });
}

/** `record`: the parsed record of the store. Throws if the packed part is invalid. */
export function unpackTable(record: SignedTable & { readonly packed?: unknown }): SignedTable {
  const { packed, ...signed } = record;
  if (typeof packed !== "string") return record;
  const text = inflateRawSync(Buffer.from(packed, "base64"), { maxOutputLength: unpackedBytesMax });
  const services = JSON.parse(text.toString("utf8")) as SignedTable["table"]["services"];
  return { ...signed, table: { ...signed.table, services } };
}

/**
 * Returns why the control store would reject a table of this size and how to fix that, or null if
 * it fits.
 */
export function tableSizeProblem(text: string): string | null {
  const bytes = Buffer.byteLength(text);
  if (bytes <= tableBytesMax) return null;
  return `the routing table is ${kib(bytes)} KiB compressed, but the control store accepts at most ${kib(tableBytesMax)} KiB: shorten the pages of services (levels.page.body), or split the topology`;
}

function kib(bytes: number): number {
  return Math.ceil(bytes / 1024);
}
