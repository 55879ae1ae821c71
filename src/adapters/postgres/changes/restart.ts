/** Restarts a member in its role, so that settings that need a restart take effect. */
import { DatabaseError } from "../database-error.ts";
import type { Commits } from "../replication/commits.ts";
import { restartWithRequiredSettings } from "../replication/replay.ts";
import type { Server } from "../server/server.ts";
import { configuredLimitsOf } from "../server/settings/settings.ts";
import type { MemberFile } from "../server/storage/member-file.ts";

/**
 * Restarts a standby. One that was sealed in the meantime stays as it is: a failover is under way, and it may be the next
 * primary.
 */
export async function restartStandby(
  server: Server,
  file: MemberFile,
  minimumLimits: Readonly<Record<string, number>> | undefined,
  signal: AbortSignal,
): Promise<void> {
  const { role, sealedBasis, member } = file.state;
  if (role !== "standby" || sealedBasis !== 0)
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${member} is not replicating from a primary, so it was not restarted`,
    );
  server.context.minimumLimits = minimumLimits;
  await restartWithRequiredSettings(server, signal);
}

/**
 * Restarts a drained primary. No transaction is open, and its orderly shutdown waits until all streaming standbys have its WAL.
 * After the start it serves reads only when as many standbys as commits wait for have its data. Otherwise clients could read a
 * commit that was interrupted in its wait and is lost later.
 */
export async function restartPrimary(
  server: Server,
  file: MemberFile,
  commits: Commits,
  signal: AbortSignal,
): Promise<void> {
  const { role, quorum, member } = file.state;
  if (role !== "primary")
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${member} is not a primary, so it was not restarted as one`,
    );
  await requirePreparedWithinLimit(server);
  await server.files.preparePrimaryRestart();
  try {
    commits.reset();
    await server.stopFast(signal);
    await server.start(signal);
    await commits.confirmAfterRestart(quorum, signal);
  } catch (error) {
    // The member's state is now uncertain, so the error must not look like a refusal (DATABASE-3).
    throw new Error(error instanceof Error ? error.message : String(error), { cause: error });
  }
}

/** PostgreSQL does not start with more prepared transactions than `max_prepared_transactions` allows. */
async function requirePreparedWithinLimit(server: Server): Promise<void> {
  const { max_prepared_transactions: limit } = configuredLimitsOf(server.context);
  const [row] = await server.query<{ count: number; gid: string | null }>(
    "select count(*)::int as count, min(gid) as gid from pg_prepared_xacts",
  );
  if (row === undefined || row.count <= limit) return;
  throw new DatabaseError(
    "HOLDFAST_PG_STATE",
    `${row.count} prepared transaction(s) are open, such as ${row.gid}, more than the new max_prepared_transactions = ${limit}: commit or roll them back first`,
  );
}
