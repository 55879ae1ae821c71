/** One real PostgreSQL for gate tests: created, started, and removed with its directory afterwards. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Client, type ClientConfig } from "pg";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { until } from "./edges.ts";

export interface Postgres extends AsyncDisposable {
  readonly port: number;
}

/** The password of its only role, `test`, if the server requires one. */
export const password = "secret";

/** `asksPassword`: requires SCRAM instead of trusting every client. `major` defaults to the newest installed version. */
export async function startPostgres({
  asksPassword = false,
  major,
  hba,
  more = [],
}: {
  readonly asksPassword?: boolean;
  readonly major?: number;
  /** The whole `pg_hba.conf`. */
  readonly hba?: string;
  /** Settings, each as `name=value`. */
  readonly more?: readonly string[];
} = {}): Promise<Postgres> {
  const account = findOsUser(undefined);
  const { initdb, postgres } = await findBinaries({ account, major });
  const folder = mkdtempSync(join(tmpdir(), "holdfast-pg-"));
  if (account.switches) chownSync(folder, account.uid, account.gid);
  const identity = account.switches ? { uid: account.uid, gid: account.gid } : {};
  const data = join(folder, "data");
  const passwordFile = join(folder, "password");
  writeFileSync(passwordFile, password);
  const method = ["-A", asksPassword ? "scram-sha-256" : "trust", `--pwfile=${passwordFile}`];
  // The same collation in every version, whatever libraries it was built with.
  const options = ["-D", data, "-U", "test", ...method, "--no-sync", "--locale=C", "-E", "UTF8"];
  execFileSync(initdb, options, { ...identity, stdio: "ignore" });
  if (hba !== undefined) writeFileSync(join(data, "pg_hba.conf"), hba);
  const port = await freePort();
  const settings = [
    `port=${port}`,
    "listen_addresses=127.0.0.1",
    `unix_socket_directories=${folder}`,
    ...more,
  ];
  const child = spawn(postgres, ["-D", data, ...settings.flatMap((setting) => ["-c", setting])], {
    ...identity,
    stdio: "ignore",
  });
  const stop = async (): Promise<void> => {
    const gone = once(child, "exit");
    // Immediate shutdown: the postmaster stops its children before it exits.
    child.kill("SIGQUIT");
    await gone;
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    await until(() => answers(port), "PostgreSQL answers", 15_000);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, [Symbol.asyncDispose]: stop };
}

export function clientOf(port: number, more: ClientConfig = {}): Client {
  const client = new Client({
    host: "127.0.0.1",
    port,
    user: "test",
    password,
    database: "postgres",
    connectionTimeoutMillis: 5000,
    query_timeout: 5000,
    ...more,
  });
  // These tests disconnect sessions on purpose.
  client.on("error", () => undefined);
  return client;
}

async function answers(port: number): Promise<boolean> {
  const client = clientOf(port);
  try {
    await client.connect();
    await client.end();
    return true;
  } catch {
    return false;
  }
}
