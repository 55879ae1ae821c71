/** What this machine lacks for a lab with networks, and how to install it. */
import { closeSync, existsSync, openSync } from "node:fs";
import { disksFor } from "../net/disk.ts";
import { areLinksPlain, linksWithRoundTrip } from "../net/hub.ts";
import { findTool } from "../net/tool.ts";
import { isRootOfMachine } from "../net/user-namespace.ts";
import type { Scenario } from "./scenario.ts";

const tools: Readonly<Record<string, string>> = {
  ip: "iproute2",
  nft: "nftables",
  nsenter: "util-linux",
  etcd: "etcd-server",
};
/** Further tools for users without root. */
const toolsOfUsers: Readonly<Record<string, string>> = { unshare: "util-linux", mount: "mount" };

/** What is missing to create networks here, one sentence each. Empty if nothing is missing. */
export function missingForNetworks(): readonly string[] {
  if (process.platform !== "linux")
    return [
      `the lab needs Linux (network namespaces), but this is ${process.platform}; use "holdfast demo" here`,
    ];
  const missing: string[] = [];
  if (!isRoot())
    missing.push('only root may make network namespaces: try "sudo"; "holdfast demo" runs without root');
  missing.push(...withoutTools(tools));
  if (!existsSync("/proc/self/ns/net")) missing.push("this kernel has no network namespaces");
  return missing;
}

/** Like `missingForNetworks`, but without root the lab uses its own namespaces, and only a try can show whether that works. */
export function missingForLabs(): readonly string[] {
  if (process.platform !== "linux" || isRoot()) return missingForNetworks();
  return withoutTools({ ...tools, ...toolsOfUsers });
}

/** Returns null if a demo can put its regions at this distance. */
export function whyNoDistance(roundTripMs: number): string | null {
  if (process.platform !== "linux" || !isRoot())
    return '--distance needs Linux and root; "holdfast test lab up --distance" also runs without root';
  const { etcd: _, ...networkTools } = tools;
  const links = linksWithRoundTrip(roundTripMs);
  return [...withoutTools(networkTools), ...missingForScenario({ links, faults: [] })].join("; ") || null;
}

/** What a scenario needs in addition. */
export function missingForScenario({ faults, links }: Pick<Scenario, "faults" | "links">): readonly string[] {
  const missing: string[] = [];
  const noDisks = disksFor(faults) === null ? null : whyNoDisks();
  if (noDisks !== null) missing.push(noDisks);
  if (areLinksPlain(links)) return missing;
  missing.push(...withoutTools({ perl: "perl" }));
  try {
    closeSync(openSync("/dev/net/tun", "r+"));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const way =
      code === "EACCES"
        ? 'try "sudo chmod 666 /dev/net/tun", or run this command with "sudo"'
        : '"modprobe tun"';
    missing.push(`delay between regions needs /dev/net/tun, which cannot be opened (${code}): ${way}`);
  }
  return missing;
}

/** Returns null if this process may mount disks that can be broken. */
export function whyNoDisks(): string | null {
  return isRootOfMachine() ? null : 'only root may mount disks that can break: try "sudo"';
}

/** Whether this process is root, on the machine or in an enclosure. */
function isRoot(): boolean {
  return process.geteuid?.() === 0;
}

function withoutTools(needed: Readonly<Record<string, string>>): string[] {
  return Object.entries(needed)
    .filter(([tool]) => findTool(tool) === null)
    .map(([tool, packageName]) => `${tool} is not installed (Debian: ${packageName})`);
}
