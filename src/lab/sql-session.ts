/** Short SQL sessions, with which the lab prepares and checks a database. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { loadOrMakeSecrets } from "../adapters/adapters.ts";
import type { World } from "./world.ts";

/** For `await using`. A lost connection fails the next query, and not the process. */
export async function openSession(connection: string | pg.ClientConfig, connectMs = 0, queryMs = 0) {
  const config = typeof connection === "string" ? { connectionString: connection } : connection;
  const client = new pg.Client({ ...config, connectionTimeoutMillis: connectMs, query_timeout: queryMs });
  client.on("error", () => undefined);
  const end = () => client.end().catch(() => undefined);
  await client.connect().catch((error) => end().then(() => Promise.reject(error)));
  return Object.assign(client, { [Symbol.asyncDispose]: end });
}

/** Runs a statement like the agent beside the member, through the socket that only the agent may use. */
export async function asAdmin<T = string>(world: World, region: string, text: string) {
  const pidFile = join(world.region(region).member?.dataDir ?? "", "postmaster.pid");
  const [, , , port, host] = readFileSync(pidFile, "utf8").split("\n");
  const password = loadOrMakeSecrets(world.layout.secretsDir).postgres.admin;
  const connection = { host, port: Number(port), user: "holdfast", password, database: "orders" };
  await using client = await openSession(connection, 10_000, 30_000);
  return (await client.query<Record<string, T>>(text)).rows;
}
