/**
 * The history files of a member's earlier timelines. A base backup without WAL has none, and a WAL receiver fetches only those from
 * its own timeline on. Each follows from the file of a later timeline.
 */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { historyFileName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { textNoFollow } from "../../../host/files/no-follow.ts";
import { historyOf, readLocalHistory } from "../replication/local-timeline.ts";
import type { Server } from "../server/server.ts";
import { writeAtomic } from "../server/storage/durable-file.ts";

/** The content of the history file of `timeline`, for a member that is on the timeline `own`. */
export async function readOrDeriveHistory(dataDir: string, timeline: number, own: number): Promise<string> {
  if (timeline === 1) return "";
  const path = pathOf(dataDir, timeline);
  if (existsSync(path)) return readFile(path, textNoFollow);
  return historyOf(timeline, await readFile(pathOf(dataDir, own), textNoFollow));
}

/**
 * Once this member is primary, a standby asks it for the file of each timeline after its own, and cannot stream if one is missing.
 * `end`: the end of the member's WAL.
 */
export async function completeHistoryFiles({ dataDir, context }: Server, end: Lsn): Promise<void> {
  const own = readLocalHistory(dataDir, end).at(-1)?.timeline ?? 1;
  if (!existsSync(pathOf(dataDir, own))) return;
  for (let timeline = 2; timeline < own; timeline++) {
    const path = pathOf(dataDir, timeline);
    if (!existsSync(path))
      await writeAtomic(path, await readOrDeriveHistory(dataDir, timeline, own), context.account);
  }
}

function pathOf(dataDir: string, timeline: number): string {
  return join(dataDir, "pg_wal", historyFileName(timeline));
}
