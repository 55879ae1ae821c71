/** Returns a diverged member to the point where the histories diverge, with pg_rewind. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Address } from "../../../core/model/topology.ts";
import { syncTree } from "../../../host/files/durable.ts";
import { watchProgress } from "../../../host/stall.ts";
import type { Upstream } from "../../../ports/database.ts";
import { DatabaseError } from "../database-error.ts";
import { openUpstream } from "../replication/open-upstream.ts";
import type { ReplicationConnection } from "../replication/replication.ts";
import { openThrottledRelay } from "../replication/throttled-relay.ts";
import { runTool } from "../server/process/postmaster.ts";
import { ProcessProgress } from "../server/process/progress.ts";
import type { Server } from "../server/server.ts";
import { clientTls, type MemberTls } from "../server/settings/member-tls.ts";
import { conninfoText, keepaliveParameters } from "../server/settings/settings.ts";
import {
  prepareStaging,
  removeStaging,
  stageCurrentData,
  swapInStaged,
} from "../server/storage/data-directory.ts";
import type { MemberFile } from "../server/storage/member-file.ts";

/** Connection string of the source for pg_rewind. */
export function rewindSource(
  { host, port }: Address,
  database: string,
  tls: MemberTls | null = null,
): string {
  return conninfoText({
    host,
    port: String(port),
    user: "replicator",
    dbname: database,
    connect_timeout: "3",
    application_name: "holdfast-rewind",
    // The source would spend several times longer compiling pg_rewind's list of files than running it.
    options: "-c local_preload_libraries= -c jit=off",
    ...keepaliveParameters,
    ...(tls && clientTls(tls)),
  });
}

/** Below this, a clone saves too little. */
const muchWalBytes = 128e6;
/** A clone includes about two segments of WAL. */
const sizesQuery = `
  select case when ${muchWalBytes} < wal then wal > 2 * (select sum(pg_catalog.pg_database_size(oid)) + 32e6 from pg_catalog.pg_database) end as yes
  from (select sum((pg_catalog.pg_stat_file('pg_wal/' || name, true)).size) as wal from pg_catalog.pg_ls_dir('pg_wal', true, false) as name) as sizes`;

/**
 * Whether a clone copies less than half as much as pg_rewind, which takes all of its source's `pg_wal`, even segments that
 * are recycled or almost empty. False if the sizes are unknown, as for a database that the replication role may not enter.
 */
export async function isCloneSmaller(
  server: Server,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<boolean> {
  const connection = await openUpstream(server, upstream, signal);
  const rows = await connection.sql(sizesQuery).catch(() => []);
  connection.close();
  return rows[0]?.yes === true;
}

/** pg_rewind is idle while its source lists all files, which takes minutes for millions of them. */
const rewindStallMs = 600_000;

/** For a tablespace that the member lacks, pg_rewind would link and fill the source's path, which is not this member's. */
async function requireTablespaces(dataDir: string, source: ReplicationConnection): Promise<void> {
  const rows = await source.sql("select oid::text, spcname from pg_catalog.pg_tablespace where oid >= 16384");
  const missing = rows.find(({ oid }) => !existsSync(join(dataDir, "pg_tblspc", String(oid))));
  if (missing)
    throw new DatabaseError("HOLDFAST_PG_TOOL", `this member lacks the tablespace ${missing.spcname}`);
}

/**
 * Rewinds a member whose server was shut down cleanly. The member stays `unfinished` until it has started, because it still
 * lacks WAL from the source. After a DatabaseError, the caller must reseed the data directory instead of starting it.
 */
export async function rewindMember(
  server: Server,
  file: MemberFile,
  request: {
    readonly upstream: Upstream;
    readonly connection: ReplicationConnection;
    /** The transfer rate limit, or 0 for no limit. */
    readonly maxBytesPerSecond: number;
    readonly onProgress: (text: string) => void;
  },
  signal: AbortSignal,
): Promise<void> {
  const { binaries, account, conf, stateDir } = server.context;
  const { upstream, maxBytesPerSecond } = request;
  const { incarnation } = file.state;
  if (binaries.pgRewind === null || incarnation === null)
    throw new DatabaseError("HOLDFAST_PG_TOOL", `there is no pg_rewind in ${binaries.binDir}`);
  // Until its first checkpoint after the promotion, the source's control file names the previous timeline, and pg_rewind would
  // find nothing to do.
  await request.connection.sql("CHECKPOINT", await request.connection.checkpointMaxMs());
  const { dataDir } = server;
  await requireTablespaces(dataDir, request.connection);
  const staging = await prepareStaging(file, dataDir, account);
  await file.update({ unfinished: "rewind", sealedBasis: 0, sealedPosition: 0 });
  // pg_rewind removes all files that its source lacks, so it works on PostgreSQL's own files alone.
  await stageCurrentData(dataDir, staging, account);
  // Without a limit, pg_rewind saturates the link, and leases that are renewed over the same link expire.
  const relay = maxBytesPerSecond > 0 ? await openThrottledRelay(upstream.address, maxBytesPerSecond) : null;
  const { database } = request.connection;
  const source = rewindSource(relay?.address ?? upstream.address, database, conf.tls);
  const progress = new ProcessProgress(["rchar", "wchar"]);
  let pid: number | undefined;
  using stall = watchProgress(rewindStallMs, () => String(progress.sample(pid)));
  let output: string;
  try {
    output = await runTool({
      binaries,
      account,
      program: binaries.pgRewind,
      args: ["-D", staging.staged, `--source-server=${source}`, "--no-ensure-shutdown", "--no-sync"],
      access: { ...server.access, links: [join(staging.staged, "pg_tblspc")] },
      cwd: stateDir,
      environment: { PGPASSFILE: server.files.passFile },
      // Hide pg_rewind's "Done!", because the rejoin is not finished yet.
      onLine: (line) => void (line.endsWith("Done!") || request.onProgress(line)),
      onSpawned: (spawned) => {
        pid = spawned;
      },
      signal: AbortSignal.any([signal, stall.signal]),
    });
  } catch (error) {
    signal.throwIfAborted();
    if (stall.signal.aborted)
      throw new DatabaseError(
        "HOLDFAST_PG_TOOL",
        `pg_rewind was stopped: ${(stall.signal.reason as Error).message}`,
      );
    throw error;
  } finally {
    await relay?.close();
  }
  if (/no rewind required/.test(output))
    throw new DatabaseError(
      "HOLDFAST_PG_TOOL",
      "pg_rewind found nothing to rewind, although the histories differ",
    );
  await syncTree(staging.staged, signal);
  await file.writeMarker(staging.staged, incarnation);
  await swapInStaged(dataDir, staging, signal);
  await removeStaging(dataDir);
}
