/** Reads WAL for an archive: from the files of the member on this host, else from another member that still has it. */
import { open } from "node:fs/promises";
import { join } from "node:path";
import { segmentName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { MemberName } from "../../../core/model/id.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import type { Server } from "../server/server.ts";

const pageBytes = 8192;
const connectWithinMs = 3000;
const readWithinMs = 20_000;

/** `length` bytes from `lsn` on, which lie in one segment. Returns null if no member has them. */
export async function readWal(
  server: Server,
  timeline: number,
  lsn: Lsn,
  length: number,
  segmentBytes: number,
  signal: AbortSignal,
): Promise<Buffer | null> {
  const own = await readLocalWal(server.dataDir, timeline, lsn, length, segmentBytes);
  if (own !== null) return own;
  const { conf } = server.context;
  const failures: unknown[] = [];
  for (const { name, address } of conf.store.members) {
    if (name === conf.member.name) continue;
    const within = AbortSignal.any([signal, AbortSignal.timeout(readWithinMs)]);
    const target = {
      address,
      password: server.files.replicatorPassword,
      database: conf.database,
      timeoutMs: connectWithinMs,
      tls: server.files.replicationTls,
    };
    try {
      const connection = await ReplicationConnection.open(target, "physical", within);
      const bytes = await connection.readWal(timeline, lsn, length).finally(() => connection.close());
      if (bytes.length === length && isWalOf(bytes, lsn)) return bytes;
    } catch (error) {
      signal.throwIfAborted();
      // 58P01: it has removed the segment. 22023, 08P01: it does not know the timeline.
      const { code } = error as { readonly code?: unknown };
      if (!["58P01", "22023", "08P01"].includes(String(code))) failures.push(error);
    }
  }
  // A member that does not respond may have the WAL.
  if (failures.length > 0) throw failures[0];
  return null;
}

/** See `MemberWal.mark`. */
export async function markPrimary(server: Server, primary: MemberName, signal: AbortSignal): Promise<string> {
  const { conf } = server.context;
  const member = conf.store.members.find(({ name }) => name === primary);
  if (member === undefined) throw new Error(`there is no member ${primary}`);
  const target = {
    address: member.address,
    password: server.files.replicatorPassword,
    database: conf.database,
    timeoutMs: connectWithinMs,
    tls: server.files.replicationTls,
  };
  const connection = await ReplicationConnection.open(target, "database", signal);
  try {
    const [row] = await connection.sql(
      "select pg_current_xact_id()::text as xid, pg_logical_emit_message(true, 'holdfast', 'mark')",
    );
    return String(row?.xid);
  } finally {
    connection.close();
  }
}

/** Like `readWal`, from the files of the member on this host alone. */
export async function readLocalWal(
  dataDir: string,
  timeline: number,
  lsn: Lsn,
  length: number,
  segmentBytes: number,
): Promise<Buffer | null> {
  const path = join(dataDir, "pg_wal", segmentName(timeline, lsn, segmentBytes));
  const file = await open(path, noFollow.read).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return null;
    throw error;
  });
  if (file === null) return null;
  try {
    const bytes = Buffer.allocUnsafe(length);
    let done = 0;
    while (done < length) {
      const { bytesRead } = await file.read(bytes, done, length - done, (lsn % segmentBytes) + done);
      if (bytesRead === 0) return null;
      done += bytesRead;
    }
    // PostgreSQL may have used the file again meanwhile. Or a standby has changed to a timeline, and is still receiving its first segment,
    // whose beginning it had replayed before: until then the file has zeros there.
    const isWritten = length === segmentBytes || !hasEmptyPage(bytes, lsn);
    return isWritten && isWalOf(bytes, lsn) ? bytes : null;
  } finally {
    await file.close();
  }
}

function hasEmptyPage(bytes: Buffer, lsn: Lsn): boolean {
  for (let at = (pageBytes - (lsn % pageBytes)) % pageBytes; at + 2 <= bytes.length; at += pageBytes)
    if (bytes.readUInt16LE(at) === 0) return true;
  return false;
}

/** Whether each page that begins in `bytes` has the address that it should have; pages that were never written have none. */
export function isWalOf(bytes: Buffer, lsn: Lsn): boolean {
  const first = (pageBytes - (lsn % pageBytes)) % pageBytes;
  for (let at = first; at + 16 <= bytes.length; at += pageBytes)
    if (bytes.readUInt16LE(at) !== 0 && Number(bytes.readBigUInt64LE(at + 8)) !== lsn + at) return false;
  return true;
}
