/**
 * Gives each test file its own network namespace, so that ports do not conflict, and its own System V memory:
 * every killed PostgreSQL leaves a segment, and a host has only 4,096.
 *
 * Node's runner starts files with `process.execPath` and has no option for a wrapper command, so that path is
 * replaced with a script.
 */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";

/** Set for a job that needs the machine's network. */
const machineNetwork = "HOLDFAST_TEST_NETWORK";
/** Environment variable: the ID of the process for which an IPC namespace was created. */
export const ipcOwner = "HOLDFAST_TEST_IPC_OWNER";

const up = 'ip link set lo up && exec "$@"';
const ways: Readonly<Record<"root" | "user", readonly string[]>> = {
  root: ["unshare", "--net", "--ipc", "sh", "-c", up, "sh"],
  // Runs as the same unprivileged user, because PostgreSQL refuses to run as root, even that of a namespace.
  user: [
    ...["unshare", "--user", "--map-current-user", "--keep-caps", "--net", "--ipc", "sh", "-c", up, "sh"],
    ...["setpriv", "--inh-caps=-all", "--ambient-caps=-all"],
  ],
};

/** Gives each later test file its own network, or returns why that is impossible. */
export function giveOwnNetworks(script: string): string | null {
  const way = ways[process.geteuid?.() === 0 ? "root" : "user"];
  const [command, ...args] = [...way, "true"];
  const { status, stderr, error } = spawnSync(command, args, { encoding: "utf8" });
  if (status !== 0) return (error?.message ?? stderr).trim().split("\n")[0] ?? "";
  const exec = (prefix: readonly string[]) => {
    const mark = prefix.includes("--ipc") ? `export ${ipcOwner}=$$ && ` : "";
    return `${mark}exec ${[...prefix, process.execPath].map(quote).join(" ")} "$@"`;
  };
  const onMachine = exec(way === ways.root ? ["unshare", "--ipc"] : []);
  writeFileSync(script, `#!/bin/sh\n[ "$${machineNetwork}" = machine ] && ${onMachine}\n${exec(way)}\n`, {
    mode: 0o755,
  });
  process.execPath = script;
  return null;
}

export function networkOf(network: "own" | "machine"): Readonly<Record<string, string>> {
  return { [machineNetwork]: network };
}

function quote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
