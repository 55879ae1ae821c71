/** Warns while the user's own WAL archiving fails: PostgreSQL retains every unarchived file, and stops when the disk is full. */

import { existsSync } from "node:fs";
import { activeSandboxFile } from "../process/sandbox.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";
import { sandboxGuide } from "./sandbox-conflicts.ts";

const archiverQuery: PreparedQuery = {
  name: "archiver",
  text: `select last_failed_wal as file, to_char(last_failed_time at time zone 'UTC', 'YYYY-MM-DD HH24:MI') as at
    from pg_stat_archiver
    where current_setting('archive_mode') <> 'off' and coalesce(last_archived_time, '-infinity') < last_failed_time`,
};

/** A one-sentence warning; empty if the last file was archived, or archiving is off. */
export async function archivingWarning(server: Server, timeoutMs: number): Promise<string> {
  const [last] = await server.monitoringQuery<{ file: string; at: string }>(archiverQuery, timeoutMs);
  if (last === undefined) return "";
  const hint = existsSync(activeSandboxFile()) ? ` (for "Permission denied", see ${sandboxGuide})` : "";
  return `archive_command or archive_library has failed for the WAL file ${last.file} (${last.at} UTC): PostgreSQL keeps all WAL until it succeeds, which can fill the disk; the reason is in ${server.logFile}${hint}`;
}
