/** Gives an instance a private network namespace, so that it can listen on the same port as another one. */
import { readFileSync } from "node:fs";
import { programFile } from "../../host/program-file.ts";
import { tryTool } from "../net/tool.ts";
import { proxyPort, proxyVariables } from "./outbound-proxy.ts";

/** Higher ports belong to the lab or are ephemeral. */
const wellKnownMax = 10_000;

/**
 * Returns a command prefix, or null if network namespaces are unavailable. Inside, the service reaches the
 * host's `ports` directly, and the Internet through a proxy. `directory` holds the relay sockets.
 */
export function privateNetwork(directory: string, ports: readonly number[]): readonly string[] | null {
  const [uid = 0, gid = 0] = [process.geteuid?.(), process.getegid?.()];
  const isRoot = uid === 0;
  const unshare = ["unshare", "--net", ...(isRoot ? [] : ["--user", "--map-root-user"])];
  const restoreUser = isRoot ? "" : `unshare --user --map-user=${uid} --map-group=${gid} `;
  const [tool = "", ...args] = unshare;
  if (tryTool(tool, [...args, "sh", "-c", `ip link set lo up && ${restoreUser}true`]).kind === "failed")
    return null;
  const ready = '[ -S "$socket" ] || [ "$turns" -gt 100 ]';
  const start = `
    socket="$3/inside.sock" turns=0
    rm -f "$socket"
    ip link set lo up
    "$1" "$2" "$3" $4 &
    shift 4
    until ${ready}; do sleep 0.05; turns=$((turns + 1)); done
    exec ${restoreUser}"$@"`;
  const relay = [process.execPath, programFile("src/lab/dev/relay-main.ts"), directory, ports.join(" ")];
  return [...unshare, "sh", "-c", start, "sh", ...relay, "env", ...proxyVariables(process.env)];
}

/** Ports of other servers on this machine that a service may need, such as Redis. */
export function otherServerPorts(excluded: readonly number[]): readonly number[] {
  const lines = readFileSync("/proc/net/tcp", "utf8").split("\n").slice(1);
  const ports = lines.flatMap((line) => {
    const [, local = "", , state] = line.trim().split(/\s+/);
    return state === "0A" ? [Number.parseInt(local.split(":")[1] ?? "", 16)] : [];
  });
  return [...new Set(ports)].filter(
    (port) => port < wellKnownMax && ![proxyPort, ...excluded].includes(port),
  );
}
