/**
 * The files of an edge that runs under its own account. The owner of the secrets writes them, and shares them through the account's group.
 * No step needs root.
 */
import { chmodSync, chownSync, lstatSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Edge, managesZone, type Topology } from "../core/model/topology.ts";
import { replaceFile } from "../host/files/atomic-file.ts";

export const preparedConfigFile = (stateDir: string) => join(stateDir, "edge.d", "config.json");

/** The directory's group passes to new files, so the agent can replace the file without being a member. */
const setGroup = 0o2000;

/** `gid`: the edge's group, of which this process is a member. */
export function shareWithEdge(stateDir: string, edgeStateDir: string, gid: number): void {
  const folder = dirname(preparedConfigFile(stateDir));
  mkdirSync(folder, { recursive: true });
  chownSync(folder, -1, gid);
  chmodSync(folder, setGroup | 0o750);
  mkdirSync(edgeStateDir, { recursive: true });
  // Only once: afterwards the edge can put links there.
  if (statSync(edgeStateDir).gid !== gid || (statSync(edgeStateDir).mode & 0o070) !== 0o070)
    shareTree(`${edgeStateDir}/.`, gid);
}

/** The directory itself comes last, so that an interrupted run is repeated. */
function shareTree(path: string, gid: number): void {
  const found = lstatSync(path);
  if (found.isSymbolicLink() || found.uid !== process.getuid?.()) return;
  if (found.isDirectory()) for (const name of readdirSync(path)) shareTree(join(path, name), gid);
  chmodSync(path, found.isDirectory() ? 0o770 : 0o660);
  chownSync(path, -1, gid);
}

export function writePreparedConfig(stateDir: string, text: string): string {
  const path = preparedConfigFile(stateDir);
  replaceFile(path, text, 0o640);
  // Set the mode regardless of the umask.
  chmodSync(path, 0o640);
  return path;
}

/**
 * Returns why the edge must not get write access to its state directory, or null if it may.
 * `folders` are the host's directories.
 */
export function sharingRefusal(
  { dataStores, store, routers }: Topology,
  edge: Edge,
  folders: readonly string[],
): string | null {
  const paths = [...folders, ...textsIn([dataStores, store, routers], () => true)];
  const inside = paths.find((path) => `${path}/`.startsWith(`${edge.stateDir}/`));
  return inside === undefined
    ? null
    : `the stateDir of ${edge.name}, ${edge.stateDir}, contains ${inside}: give the edge a directory of its own`;
}

/** Certificates, keys and credentials that the topology tells the edge to read. */
export function filesReadBy({ dnsZones = [] }: Topology, edge: Edge): readonly string[] {
  const zones = dnsZones.filter((zone) => managesZone(zone, edge.name));
  return filesNamedIn([edge, zones]);
}

/** The values of all fields such as `keyFile` in a part of the topology. */
export function filesNamedIn(part: unknown): readonly string[] {
  return [...new Set(textsIn(part, (key) => key.endsWith("File")))];
}

export function textsIn(value: unknown, isWanted: (key: string) => boolean): readonly string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) =>
    typeof inner === "string" && isWanted(key) ? [inner] : textsIn(inner, isWanted),
  );
}
