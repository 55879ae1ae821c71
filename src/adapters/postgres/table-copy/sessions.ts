/**
 * Opens the sessions of a table copy. Both sides format names and values identically, regardless of database
 * and role settings.
 */
import { type Client, DatabaseError } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { describeNetworkError } from "../../../host/network/failure.ts";
import { createReader, loginTo, readerRole } from "../backup/reader.ts";
import { type PrivilegedConfig, privilegedClient } from "../server/client.ts";
import { destroy } from "../server/session.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";

export interface RestoredServer {
  /** Directory of its socket. */
  readonly socketDir: string;
  readonly port: number;
}

export type OwnClient = Client & Disposable;

/** `url`: the one that worked. */
export type PrimaryClient = OwnClient & { readonly url: string };

const connectWithinMs = 20_000;

/** Added to the settings of every privileged session. Those that a version lacks are skipped. */
const settings = {
  // The queries of the catalog look costly to the planner: compiling them takes seconds, running them milliseconds.
  jit: "off",
  check_function_bodies: "off",
  transaction_timeout: "0",
};

async function open(config: PrivilegedConfig, signal: AbortSignal): Promise<OwnClient> {
  signal.throwIfAborted();
  const client = privilegedClient({
    application_name: "holdfast-restore",
    connectionTimeoutMillis: connectWithinMs,
    ...config,
  });
  const close = () => {
    signal.removeEventListener("abort", close);
    destroy(client);
  };
  signal.addEventListener("abort", close);
  try {
    await client.connect();
    await client.query(
      "select set_config(key, value, false) from json_each_text($1) where current_setting(key, true) is not null",
      [JSON.stringify(settings)],
    );
  } catch (error) {
    close();
    throw error;
  }
  return Object.assign(client, { [Symbol.dispose]: close });
}

/** Connects as a role that can read everything and change nothing. */
export async function openRestored(
  server: RestoredServer,
  database: string,
  signal: AbortSignal,
): Promise<OwnClient> {
  try {
    using superuser = await open(loginTo(server, maintenanceDatabase, "holdfast"), signal);
    await superuser.query(createReader);
    return await open(loginTo(server, database, readerRole), signal);
  } catch (error) {
    signal.throwIfAborted();
    const advice =
      error instanceof DatabaseError
        ? ""
        : `. If it does not run any more, remove it with "holdfast restore --end", and restore it again`;
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `cannot read the restored copy: ${describeNetworkError(error, connectWithinMs)}${advice}`,
      error,
    );
  }
}

/** Connects to the first of `urls` that accepts the login. */
export async function openPrimary(urls: readonly string[], signal: AbortSignal): Promise<PrimaryClient> {
  const failures = new Map<string, string>();
  for (const connectionString of urls)
    try {
      const client = await open({ connectionString }, signal).catch((error: unknown) => {
        // The server may require TLS. As with `sslmode=require`, its certificate is not verified.
        if (!(error instanceof DatabaseError && error.code === "28000")) throw error;
        return open({ connectionString, ssl: { rejectUnauthorized: false } }, signal).catch(() => {
          throw error;
        });
      });
      return Object.assign(client, { url: connectionString });
    } catch (error) {
      signal.throwIfAborted();
      const because = describeNetworkError(error, connectWithinMs);
      if (!failures.has(because)) failures.set(because, `${new URL(connectionString).host}: ${because}`);
    }
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `cannot log in at the primary (${[...failures.values()].join("; ")}). To use another connection, pass --into postgres://ROLE@HOST:PORT/DATABASE, with the password in PGPASSWORD`,
  );
}
