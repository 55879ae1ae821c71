/**
 * A network with distance. Instead of the bridge a process carries every packet, with delay, jitter, loss and a limited rate.
 *
 * `tc netem` does this in the kernel, but many kernels of laptops and build machines lack it. Node cannot open a TUN device,
 * which needs an ioctl. So Perl, which every Debian has, opens the devices and then becomes Node.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { SpanMs } from "../../core/model/time.ts";
import { programFile } from "../../host/program-file.ts";
import { installFilter } from "./filter.ts";
import type { HubConfig } from "./hub-main.ts";
import { machineAddress, type Network, subnetOf } from "./network.ts";
import type { NetworkSite } from "./site.ts";
import { findTool, runTool } from "./tool.ts";

const main = programFile("src/lab/net/hub-main.ts");
/** The hub carries some 20 MB/s in total. With this limit two simultaneous clones leave most of it to the leases. */
export const seedThroughHubMegabytesPerSecond = 2;
/** Routers commonly buffer about one long round trip. */
const routerQueueMs = 100;
const startWithinMs = 20_000;

/** TUNSETIFF = 0x400454ca (linux/if_tun.h); 0x1001: IFF_TUN, IFF_NO_PI. Descriptors are kept open over exec. */
const opener = `
$^F = 255;
my ($names, @command) = @ARGV;
my (@fds, @keep);
for my $name (split /,/, $names) {
  sysopen(my $device, "/dev/net/tun", 2) or die "cannot open /dev/net/tun: $!\\n";
  ioctl($device, 0x400454ca, pack("a16 S x22", $name, 0x1001)) or die "cannot make the device $name: $!\\n";
  push @fds, fileno($device);
  push @keep, $device;
}
exec(@command, join(",", @fds)) or die "cannot start $command[0]: $!\\n";
`;

/** Between each two regions, in each direction. */
export interface Links {
  readonly delay: SpanMs;
  /** Added to the delay, uniformly between 0 and this. */
  readonly jitter: SpanMs;
  readonly lossPercent: number;
  /** For each place and direction. Use 0 for no limit. */
  readonly rateMbit: number;
  /** How long a packet may wait for a link with a limited rate before it is dropped. */
  readonly queueMs?: SpanMs;
}

export function linksWithRoundTrip(roundTripMs: SpanMs, rateMbit = 0): Links {
  const queue = rateMbit > 0 && { queueMs: routerQueueMs };
  return { delay: roundTripMs / 2, jitter: 0, lossPercent: 0, rateMbit, ...queue };
}

export function areLinksPlain(links: Links): boolean {
  return links.delay === 0 && links.jitter === 0 && links.lossPercent === 0 && links.rateMbit === 0;
}

/** The caller has taken the slot. Resolves when all places reach one another through the hub, which ends with the returned process. */
export async function makeDistantNetwork(
  network: Network,
  links: Links,
  configFile: string,
): Promise<ChildProcess> {
  const places = [...network.regions, network.clients];
  const { slot, link } = network.record;
  const subnet = subnetOf(slot);
  const device = (index: number) => `${link}p${index + 1}`;
  const config: HubConfig = {
    quality: {
      delayMs: links.delay,
      jitterMs: links.jitter,
      lossPercent: links.lossPercent,
      rateMbit: links.rateMbit,
      queueMs: links.queueMs,
    },
    addresses: [machineAddress(slot), ...places.map(({ address }) => address)],
  };
  writeFileSync(configFile, JSON.stringify(config));
  const names = [link, ...places.map((_, index) => device(index))];
  const hub = spawn(
    findTool("perl") ?? "perl",
    ["-e", opener, names.join(","), process.execPath, main, configFile],
    {
      // In a session of its own, because its priority counts only within a session.
      detached: true,
      stdio: ["pipe", "pipe", "inherit"],
      env: { ...process.env, NODE_NO_WARNINGS: "1" },
    },
  );
  hub.stdin?.on("error", () => undefined);
  const ended = once(hub, "exit").then(() => {
    throw new Error("the hub for delay and loss did not start; see its output above");
  });
  try {
    await Promise.race([once(hub.stdout, "data", { signal: AbortSignal.timeout(startWithinMs) }), ended]);
    ended.catch(() => undefined);
    const ip = (...args: string[]) => runTool("ip", args);
    for (const [index, place] of places.entries()) {
      ip("netns", "add", place.namespace);
      ip("link", "set", device(index), "netns", place.namespace);
      ip("-n", place.namespace, "link", "set", device(index), "name", "eth0");
      ip("-n", place.namespace, "addr", "add", `${place.address}/16`, "dev", "eth0");
      ip("-n", place.namespace, "link", "set", "lo", "up");
      ip("-n", place.namespace, "link", "set", "eth0", "up");
      tuneForDistance(place, subnet);
      installFilter(place);
    }
    ip("addr", "add", `${machineAddress(slot)}/16`, "dev", link);
    ip("link", "set", link, "up");
    return hub;
  } catch (error) {
    // The caller does not have the process yet, so it ends here.
    hub.kill("SIGKILL");
    await ended.catch(() => undefined);
    throw error;
  }
}

/**
 * Sets the TCP options that the guide recommends for hosts of distant regions. A standby that changes to a new primary receives
 * the current WAL segment from its beginning, over a new connection, and TCP starts with 14 KB per round trip and doubles from
 * there. The machine's own choice is replaced: BBR adapts to recent traffic, which is low before a commit of whole pages.
 */
function tuneForDistance({ namespace, address, prefix }: NetworkSite, subnet: string): void {
  const known = readFileSync("/proc/sys/net/ipv4/tcp_available_congestion_control", "utf8");
  const control = /\bcubic\b/.test(known) ? "cubic" : "reno";
  const begin = ["route", "replace", subnet, "dev", "eth0", "src", address];
  runTool("ip", ["-n", namespace, ...begin, "initcwnd", "128", "congctl", control]);
  const [enter, ...more] = [
    ...prefix,
    "sh",
    "-c",
    'echo "4096 1048576 6291456" > /proc/sys/net/ipv4/tcp_rmem',
  ];
  runTool(enter as string, more);
}
