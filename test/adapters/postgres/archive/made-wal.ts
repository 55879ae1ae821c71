/** Writes WAL without PostgreSQL, in small segments. */
import { crc32c } from "../../../../src/adapters/postgres/replication/crc32c.ts";

export const page = 8192;
export const segment = 8 * page;

/** Builds WAL in PostgreSQL 15's format, with only commit records. */
export class MadeWal {
  readonly bytes: Buffer;
  at = segment;
  #previous = 0;

  constructor(segments = 16) {
    this.bytes = Buffer.alloc(segments * segment);
  }

  /** A copy that continues after `last`, or after all records. */
  copy(last = { lsn: this.#previous, end: this.at }): MadeWal {
    const copy = new MadeWal(this.bytes.length / segment);
    this.bytes.copy(copy.bytes, 0, 0, last.end);
    [copy.#previous, copy.at] = [last.lsn, last.end];
    return copy;
  }

  commit(at: number): void {
    const data = Buffer.alloc(10);
    data.writeUInt8(255, 0);
    data.writeUInt8(8, 1);
    data.writeBigInt64LE(BigInt(at - Date.UTC(2000, 0, 1)) * 1000n, 2);
    this.#write(1, data);
  }

  fill(bytes: number): void {
    const data = Buffer.alloc(bytes + 5, 1);
    data.writeUInt8(254, 0);
    data.writeUInt32LE(bytes, 1);
    this.#write(21, data);
  }

  /** PostgreSQL crashes within a record, and continues after its recovery. */
  crash(): void {
    this.fill(2 * page);
    // Only the page in which it begins was written.
    const next = Math.ceil((this.#previous + 1) / page) * page;
    this.bytes.fill(0, next);
    this.#previous = this.#before;
    this.at = next;
    this.#header(0, 0x0008);
  }

  #before = 0;

  #header(continued: number, flags: number): void {
    const isFirst = this.at % segment === 0;
    this.bytes.writeUInt16LE(0xd110, this.at);
    this.bytes.writeUInt16LE(flags | (continued > 0 ? 1 : 0) | (isFirst ? 2 : 0), this.at + 2);
    this.bytes.writeUInt32LE(1, this.at + 4);
    this.bytes.writeBigUInt64LE(BigInt(this.at), this.at + 8);
    this.bytes.writeUInt32LE(continued, this.at + 16);
    this.at += isFirst ? 40 : 24;
  }

  #write(manager: number, data: Buffer): void {
    const head = Buffer.alloc(24);
    head.writeUInt32LE(24 + data.length, 0);
    head.writeBigUInt64LE(BigInt(this.#previous), 8);
    head.writeUInt8(manager, 17);
    head.writeUInt32LE(crc32c(head.subarray(0, 20), crc32c(data)), 20);
    let rest = Buffer.concat([head, data]);
    if (this.at % page === 0) this.#header(0, 0);
    this.#before = this.#previous;
    this.#previous = this.at;
    while (rest.length > 0) {
      if (this.at % page === 0) this.#header(rest.length, 0);
      const part = rest.subarray(0, page - (this.at % page));
      part.copy(this.bytes, this.at);
      this.at += part.length;
      rest = rest.subarray(part.length);
    }
    this.at = Math.ceil(this.at / 8) * 8;
  }
}
