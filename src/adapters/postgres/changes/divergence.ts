/** Saves a rejoining member's WAL from the point where its history diverges, with a list of the transactions in it. */
import { mkdir, open, readdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { segmentName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { formatLsn } from "../../../core/model/database/lsn.ts";
import type { Epoch } from "../../../core/model/id.ts";
import { syncPath } from "../../../host/files/durable.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import type { Divergence, LostTransaction } from "../../../ports/database.ts";
import { openWalSource, type TimelineRange } from "../replication/local-timeline.ts";
import {
  findFirstRecord,
  readCommit,
  readRecords,
  type WalRecord,
  type WalSource,
} from "../replication/wal-reader.ts";
import type { OsUser } from "../server/os-user.ts";
import { makePrivateDirectory, writeDurable } from "../server/storage/durable-file.ts";

export interface LostWrites {
  readonly transactions: readonly LostTransaction[];
  /** Up to ten qualified names, such as `orders.public.paid`. */
  readonly tables: readonly string[];
  /** Paths of SQL files that reinsert the lost rows. */
  readonly rows: readonly string[];
  /** Whether any role or database was configured to commit without waiting for a standby. */
  readonly hasAsyncCommits: boolean;
}

/** Copies the diverged WAL to `directory`, which it creates. Resolves when the copy is synced to disk. */
export async function saveDivergedWal(request: {
  readonly dataDir: string;
  readonly history: readonly TimelineRange[];
  readonly forkedAt: Lsn;
  readonly endedAt: Lsn;
  readonly directory: string;
  readonly account: OsUser;
  readonly epoch: Epoch;
  readonly lost: LostWrites;
}): Promise<Divergence> {
  const { history, forkedAt, endedAt, directory, account, epoch, lost } = request;
  const walDir = join(request.dataDir, "pg_wal");
  const source = openWalSource(walDir, history);
  const { transactions } = lost;
  await makePrivateDirectory(dirname(directory), account);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const divergedSegments = new Set<string>();
  for (const range of history)
    for (
      let at = Math.max(range.begin, forkedAt - (forkedAt % source.segmentBytes));
      at < Math.min(range.end, endedAt);
      at += source.segmentBytes - (at % source.segmentBytes)
    )
      divergedSegments.add(segmentName(range.timeline, at, source.segmentBytes));
  for (const name of await readdir(walDir))
    if (divergedSegments.has(name) || name.endsWith(".history"))
      await copyDurably(join(walDir, name), join(directory, name));
  const divergence: Divergence = { forkedAt, endedAt, keptIn: directory, transactions };
  await writeDurable(join(directory, manifestName), manifestOf(divergence, epoch, lost), account);
  await syncPath(directory);
  await syncPath(dirname(directory));
  return divergence;
}

/** The list of the diverged transactions. It is written last. */
export const manifestName = "transactions.json";

export function manifestOf(
  divergence: Divergence,
  epoch: Epoch,
  { tables, rows, hasAsyncCommits }: Omit<LostWrites, "transactions">,
): string {
  const manifest = {
    ...divergence,
    forkedAt: formatLsn(divergence.forkedAt),
    endedAt: formatLsn(divergence.endedAt),
    epoch,
    tables,
    rows,
    early: hasAsyncCommits,
  };
  return `${JSON.stringify(manifest, null, 2)}\n`;
}

/** How long a search may run before it yields to other tasks of the process, such as lease renewals. */
const yieldEveryMs = 10;

/** Lists the transactions whose commit record begins in [`from`, `to`). Calls `onRecord` with every record in that range. */
export async function listCommits(
  source: WalSource,
  from: Lsn,
  to: Lsn,
  onRecord: (record: WalRecord) => void = () => undefined,
): Promise<readonly LostTransaction[]> {
  // Histories normally diverge at the end of a record, so another begins there. Otherwise, the page shows where the next one
  // begins.
  let start: Lsn | null = from;
  if (readRecords(source, from).next().done === true) start = findFirstRecord(source, from);
  if (start === null) return [];
  const found: LostTransaction[] = [];
  let yieldAt = performance.now() + yieldEveryMs;
  for (const record of readRecords(source, start)) {
    if (to <= record.lsn) break;
    if (yieldAt < performance.now()) {
      await setImmediate();
      yieldAt = performance.now() + yieldEveryMs;
    }
    if (record.lsn < from) continue;
    onRecord(record);
    const commit = readCommit(record);
    if (commit !== null) found.push(commit);
  }
  return found;
}

async function copyDurably(from: string, to: string): Promise<void> {
  await using source = await open(from, noFollow.read);
  await using target = await open(to, noFollow.create, 0o600);
  await writeFile(target, source.createReadStream({ highWaterMark: 2 ** 20 }));
  await target.sync();
}
