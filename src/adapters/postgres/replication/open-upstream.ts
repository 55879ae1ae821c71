/** Connects to an upstream, and verifies that it is the primary of its epoch. */

import type { Credentials } from "../../../host/trust/credentials.ts";
import type { Upstream } from "../../../ports/database.ts";
import { DatabaseError } from "../database-error.ts";
import { isRefusedLogin } from "../server/passwords.ts";
import { requireHoldfastSchema } from "../server/schema-owner.ts";
import { isWrongDatabase, loginDatabases, maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { ReplicationConnection } from "./replication.ts";

const connectTimeoutMs = 3000;

/** The replication client: a member's server, or a WAL receiver without a database. */
export interface Follower {
  readonly context: {
    readonly conf: { readonly database: string };
    readonly secrets: { readonly replicator: string };
  };
  readonly files: {
    /** The last password known to be valid. */
    readonly replicatorPassword: string;
    readonly replicationTls: Credentials | undefined;
    useReplicatorPassword(password: string): Promise<void>;
  };
}

export async function openUpstream(
  server: Follower,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<ReplicationConnection> {
  let failure: unknown;
  // A primary before 0.3 has Holdfast's tables only in the second database, and admits its standbys only there.
  for (const database of loginDatabases(server.context.conf.database)) {
    try {
      return await openDatabase(server, upstream, database, signal);
    } catch (error) {
      signal.throwIfAborted();
      const { cause } = error as Error;
      if (failure === undefined || !isWrongDatabase(cause)) failure = error;
      if (!shouldTryNextDatabase(database, cause)) break;
    }
  }
  throw failure;
}

/** Whether to try the next database. `cause` is the server's error, or undefined if `holdfast.epoch` has another epoch. */
function shouldTryNextDatabase(database: string, cause: unknown): boolean {
  // Only later Holdfast versions update that table in the first database.
  if (cause === undefined) return database === maintenanceDatabase;
  return /^\d\w{4}$/.test(String((cause as { code?: unknown }).code));
}

async function openDatabase(
  server: Follower,
  upstream: Upstream,
  database: string,
  signal: AbortSignal,
): Promise<ReplicationConnection> {
  const target = {
    address: upstream.address,
    password: server.files.replicatorPassword,
    database,
    timeoutMs: connectTimeoutMs,
    tls: server.files.replicationTls,
  };
  const connection = await ReplicationConnection.open(target, "database", signal).catch(async (error) => {
    const { replicator } = server.context.secrets;
    if (!isRefusedLogin((error as Error).cause) || server.files.replicatorPassword === replicator)
      throw error;
    // The passwords were rotated while this member was offline.
    const retried = await ReplicationConnection.open({ ...target, password: replicator }, "database", signal);
    await server.files.useReplicatorPassword(replicator);
    return retried;
  });
  try {
    await requirePrimary(connection, upstream);
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

/** Requires the epoch's row in `holdfast.epoch`, which a primary writes before standbys may follow it. */
async function requirePrimary(connection: ReplicationConnection, upstream: Upstream): Promise<void> {
  let missing: unknown;
  const epochRow = await connection
    .sql(`${requireHoldfastSchema} select pg_is_in_recovery() as standby, epoch, member from holdfast.epoch`)
    .then((rows) => rows[0])
    .catch((error: unknown) => {
      if (!isWrongDatabase(error)) throw error;
      missing = error;
      return undefined;
    });
  if (epochRow !== undefined && epochRow.standby === false && Number(epochRow.epoch) === upstream.epoch)
    return;
  const state =
    epochRow === undefined
      ? "has no canary row"
      : `is ${epochRow.standby === true ? "a standby" : "a primary"} with the canary of epoch ${epochRow.epoch} (${epochRow.member})`;
  throw new DatabaseError(
    "HOLDFAST_PG_UPSTREAM",
    `${upstream.member} is not the primary of epoch ${upstream.epoch}: it ${state}; wait until it has committed`,
    { retryable: true, cause: missing },
  );
}
