/** The XLogData messages that carry WAL from an upstream to a standby, and its replies. */
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { headerBytes, type Message, message } from "../../../host/postgres-messages.ts";

/** A message as received, or trimmed by `walFrom`. */
export type WalMessage = Pick<Message, "type" | "bytes">;

/** XLogData: 'd', length, 'w', begin, end, time; then WAL. */
export const walOffset = headerBytes + 25;
/** The size that PostgreSQL itself uses. */
const messageMaxBytes = 128 * 1024;

/** The end of a standby's WAL, which determines what its receiver will request. */
export interface LocalWalEnd {
  readonly timeline: number;
  /** The start of its last segment, where its receiver's request begins. */
  readonly segment: Lsn;
  /**
   * The end of its whole records. If its history is part of the new primary's, the new timeline has the same WAL up to here.
   */
  readonly end: Lsn;
  /** The WAL from `segment` to `end`. */
  readonly wal: Buffer;
}

/** A standby status update: WAL is written, flushed and applied up to `position`. */
export function standbyStatus(position: Lsn, requestsReply = false): Buffer {
  const status = Buffer.alloc(34);
  status.write("r", "latin1");
  for (const at of [1, 9, 17]) status.writeBigUInt64BE(BigInt(position), at);
  status.writeBigInt64BE(BigInt(Date.now() - Date.UTC(2000, 0, 1)) * 1000n, 25);
  status[33] = requestsReply ? 1 : 0;
  return status;
}

/** Whether a message is an XLogData. */
export function isWal({ bytes }: WalMessage): boolean {
  return bytes[headerBytes] === 0x77;
}

/** The part of a message beyond `end`, or null if there is none. */
export function walFrom(received: WalMessage, end: Lsn): WalMessage | null {
  if (!isWal(received)) return received;
  const begin = Number(received.bytes.readBigUInt64BE(headerBytes + 1));
  if (end <= begin) return received;
  const wal = received.bytes.subarray(walOffset + (end - begin));
  if (wal.length === 0) return null;
  const head = Buffer.from(received.bytes.subarray(headerBytes, walOffset));
  head.writeBigUInt64BE(BigInt(end), 1);
  return { type: received.type, bytes: message(received.type, Buffer.concat([head, wal])) };
}

/** The standby's own WAL in the messages that an upstream would send. */
export function* localWalMessages({ segment, end, wal }: LocalWalEnd): Generator<Buffer> {
  if (wal.length !== end - segment) throw new Error("its own WAL is incomplete");
  for (let at = 0; at < wal.length; at += messageMaxBytes) {
    const head = Buffer.alloc(walOffset - headerBytes);
    head.write("w", "latin1");
    head.writeBigUInt64BE(BigInt(segment + at), 1);
    head.writeBigUInt64BE(BigInt(end), 9);
    yield message("d", Buffer.concat([head, wal.subarray(at, at + messageMaxBytes)]));
  }
}
