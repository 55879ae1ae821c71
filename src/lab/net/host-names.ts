/**
 * Host names for regions. Processes in a region resolve the others through their own hosts file, until a
 * fault empties it.
 *
 * - After that they ask a DNS server at an unused address, so a lookup takes seconds and finds nothing.
 * - No repair is necessary: the files are removed with the lab, and the mounts that hide the machine's own
 *   files end with the processes that see them.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { programFile } from "../../host/program-file.ts";
import type { LabLayout } from "../layout.ts";
import { type Network, unusedAddress } from "./network.ts";
import type { NetworkSite } from "./site.ts";
import { runTool } from "./tool.ts";

/** A place for which the topology uses a host name. */
export interface NamedSite extends NetworkSite {
  readonly hostName: string;
}

/** `slave`, so that later mounts, such as disks of members, are still visible inside. */
const apart = ["unshare", "--mount", "--propagation", "slave"];
const hide = 'mount --bind "$1" /etc/hosts && mount --bind "$2" /etc/resolv.conf && shift 2 && exec "$@"';

/** Places whose commands know all host names. `nobody`: an unused address in their network. */
export function assignHostNames(places: readonly NetworkSite[], nobody: string, root: string): NamedSite[] {
  const resolver = join(root, "resolv.conf");
  writeFileSync(resolver, `nameserver ${nobody}\n`);
  return places.map((place) => {
    const hosts = hostsFileOf({ root }, place.name);
    writeHostsFile(hosts, places);
    const prefix = [...place.prefix, ...apart, "sh", "-c", hide, "sh", hosts, resolver];
    return { ...place, prefix, hostName: hostNameOf(place.name) };
  });
}

/** Overwrites the file in place, because it is bind-mounted. */
export function writeHostsFile(
  hostsFile: string,
  places: readonly Pick<NetworkSite, "name" | "address">[],
): void {
  const lines = places.map(({ name, address }) => `${address} ${hostNameOf(name)}`);
  writeFileSync(hostsFile, `${["127.0.0.1 localhost", ...lines].join("\n")}\n`);
}

/** Turns a query into a response with no error and no records (RFC 1035 section 4.1). */
export function emptyDnsResponse(question: Buffer): Buffer {
  let end = 12;
  for (let length = question[end] ?? 0; length > 0; length = question[end] ?? 0) end += length + 1;
  const answer = Buffer.from(question.subarray(0, end + 5));
  answer.writeUInt16BE(0x8180, 2);
  answer.fill(0, 6, 12);
  return answer;
}

/**
 * Starts a DNS server in the region, at the otherwise unused address. It reports that every name exists but
 * has no address. The returned function stops it.
 */
export async function serveEmptyDns(network: Network, region: string, forMs: number): Promise<() => void> {
  const place = network.regions.find(({ name }) => name === region);
  const nobody = unusedAddress(network.record.slot);
  const address = (change: "add" | "del") => {
    const [enter, ...rest] = [...(place?.prefix ?? []), "ip", "address", change, `${nobody}/32`, "dev", "lo"];
    runTool(enter, rest);
  };
  address("add");
  const script = programFile("src/lab/net/empty-dns-main.ts");
  const [enter, ...rest] = [...(place?.prefix ?? []), process.execPath, script, nobody, String(forMs)];
  const server = spawn(enter, rest, { stdio: ["ignore", "pipe", "inherit"] });
  await once(server.stdout, "data", { signal: AbortSignal.timeout(10_000) });
  return () => {
    server.kill("SIGKILL");
    address("del");
  };
}

export function hostsFileOf({ root }: Pick<LabLayout, "root">, region: string): string {
  return join(root, `${region}.hosts`);
}

function hostNameOf(region: string): string {
  return `${region}.holdfast.test`;
}
