/** Real Valkey servers with the recipe's settings. Redis stands in where Valkey is not installed. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

const directories = ["/opt/holdfast-valkey/bin", ...(process.env.PATH ?? "").split(":")];
export const server =
  ["valkey-server", "redis-server"]
    .flatMap((name) => directories.map((directory) => join(directory, name)))
    .find((file) => existsSync(file)) ?? "";
export const client = server.replace(/server$/, "cli");
export const skip = !server && "valkey-server: see scripts/install-test-parts.sh";

export const recipe = (name: string) => new URL(`../../../examples/valkey/${name}`, import.meta.url);
const run = promisify(execFile);

export async function serverVersion(): Promise<string> {
  return (await run(server, ["--version"])).stdout.trim();
}

/** A server that is started again keeps its data. */
export function startValkey(directory: string, port: number, host = "127.0.0.1"): ChildProcess {
  if (mkdirSync(directory, { recursive: true }))
    copyFileSync(recipe("valkey.conf"), join(directory, "valkey.conf"));
  return spawn(server, ["valkey.conf", "--bind", host, "--port", String(port)], {
    cwd: directory,
    stdio: "ignore",
  });
}

/** Resolves with undefined if the connection fails. */
export async function ask(host: string, port: number | undefined, ...command: string[]) {
  const reply = await run(client, ["-h", host, "-p", String(port), ...command], { timeout: 20_000 }).catch(
    () => null,
  );
  return reply?.stdout.trim();
}
