/** Sessions of a copy of a table: both ends write and read names and values alike, whatever people have set for their databases and roles. */
import { Client, type ClientConfig, DatabaseError } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { sayWhy } from "../../../host/failure.ts";
import { destroy, ownDefaults } from "../server/session.ts";

export interface RestoredServer {
  /** Folder of its socket. */
  readonly socketDir: string;
  readonly port: number;
}

export type OwnClient = Client & Disposable;

const connectWithinMs = 20_000;

/** Versions that lack one of them pass it over. */
const settings = {
  search_path: "pg_catalog",
  DateStyle: "ISO, MDY",
  IntervalStyle: "postgres",
  extra_float_digits: "3",
  standard_conforming_strings: "on",
  xmloption: "content",
  // The queries of the catalog look costly to the planner: compiling them takes seconds, running them milliseconds.
  jit: "off",
  check_function_bodies: "off",
  idle_in_transaction_session_timeout: "0",
  transaction_timeout: "0",
};

async function open(config: ClientConfig, signal: AbortSignal): Promise<OwnClient> {
  signal.throwIfAborted();
  const client = new Client({
    ...ownDefaults,
    application_name: "holdfast-restore",
    connectionTimeoutMillis: connectWithinMs,
    ...config,
  });
  const close = () => {
    signal.removeEventListener("abort", close);
    destroy(client);
  };
  client.on("error", () => undefined);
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

export async function openRestored(
  { socketDir, port }: RestoredServer,
  database: string,
  signal: AbortSignal,
): Promise<OwnClient> {
  const options = `${ownDefaults.options} -c session_preload_libraries= -c role=none`;
  try {
    return await open({ host: socketDir, port, user: "holdfast", database, options }, signal);
  } catch (error) {
    signal.throwIfAborted();
    const advice =
      error instanceof DatabaseError
        ? ""
        : `. If it does not run any more, remove it with "holdfast restore --end", and restore it again`;
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `cannot read the restored copy: ${sayWhy(error, connectWithinMs)}${advice}`,
      error,
    );
  }
}

/** Takes the first of `urls` that lets it in. */
export async function openPrimary(urls: readonly string[], signal: AbortSignal): Promise<OwnClient> {
  const failures = new Map<string, string>();
  for (const connectionString of urls)
    try {
      return await open({ connectionString }, signal).catch((error: unknown) => {
        // It demands TLS. As with `sslmode=require`, nothing is known of its certificate.
        if (!(error instanceof DatabaseError && error.code === "28000")) throw error;
        return open({ connectionString, ssl: { rejectUnauthorized: false } }, signal).catch(() => {
          throw error;
        });
      });
    } catch (error) {
      signal.throwIfAborted();
      const because = sayWhy(error, connectWithinMs);
      if (!failures.has(because)) failures.set(because, `${new URL(connectionString).host}: ${because}`);
    }
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `cannot log in at the primary (${[...failures.values()].join("; ")}). To go another way, give --into postgres://ROLE@HOST:PORT/DATABASE, with the password in PGPASSWORD`,
  );
}
