/** Encodes and decodes the text rows with which an upstream responds to a WAL receiver. */
import { int32, type Message, message } from "../../../host/postgres-messages.ts";

const textOid = 25;

/** The fields of a DataRow as text. */
export function fieldsOf({ body }: Message): (string | null)[] {
  const fields: (string | null)[] = [];
  let at = 2;
  for (let left = body.readUInt16BE(0); 0 < left; left--) {
    const length = body.readInt32BE(at);
    at += 4;
    fields.push(length < 0 ? null : body.toString("utf8", at, at + length));
    at += Math.max(0, length);
  }
  return fields;
}

/** A result with one row of text fields. */
export function textRow(row: Readonly<Record<string, string>>): Buffer {
  const entries = Object.entries(row);
  // RowDescription fields: no source table, variable length, text format.
  const described = entries.flatMap(([name]) => [
    `${name}\0`,
    int32(0),
    0,
    int32(textOid),
    0xffff,
    int32(-1),
    0,
  ]);
  const values = entries.flatMap(([, text]) => [int32(Buffer.byteLength(text)), Buffer.from(text)]);
  return Buffer.concat([message("T", entries.length, ...described), message("D", entries.length, ...values)]);
}
