/** The stored form of the record of a backup or a branch. Its checksum reveals a changed digit, which would still be valid JSON. */
import { hash } from "node:crypto";
import { HoldfastError } from "../../../../core/model/error-code.ts";

const checksumOf = (record: object) => hash("sha256", JSON.stringify(record));

export function encodeRecord(record: object, indent?: number): Buffer {
  return Buffer.from(`${JSON.stringify({ ...record, checksum: checksumOf(record) }, null, indent)}\n`);
}

/** Throws if the record was altered. Releases before 0.10.0 wrote no checksum. */
export function decodeRecord(bytes: Buffer, title: string): object {
  let cause: unknown;
  try {
    const { checksum, ...record } = JSON.parse(bytes.toString("utf8")) as { readonly checksum?: string };
    if (checksum === undefined || checksum === checksumOf(record)) return record;
  } catch (error) {
    cause = error;
  }
  throw new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", `${title} is damaged`, cause);
}
