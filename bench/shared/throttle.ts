/** Limits the speed of a lab disk with the kernel's blkio controller (cgroup v1). */
import { existsSync, writeFileSync } from "node:fs";
import { runTool } from "../../src/lab/net/tool.ts";

/** Writeback is accounted to the root group. A rule there affects only the device that it names. */
const rulesFile = (rule: string) => `/sys/fs/cgroup/blkio/blkio.throttle.${rule}_device`;

export const canThrottle = existsSync(rulesFile("write_bps"));

export const throttleWrites = (mountPoint: string, megabytesPerSecond: number) =>
  throttle(mountPoint, "write_bps", megabytesPerSecond * 1e6);

/** Reads also get the bandwidth of a cloud volume: 125 MB/s for 3,000 reads a second. */
export function throttleReads(mountPoint: string, perSecond: number): void {
  throttle(mountPoint, "read_iops", perSecond);
  throttle(mountPoint, "read_bps", Math.round((perSecond * 125e6) / 3000));
}

/** A `limit` of 0 removes the rule, which would otherwise apply to the next user of the loop device. */
function throttle(mountPoint: string, rule: string, limit: number): void {
  const [device = "", number] = runTool("findmnt", ["-nro", "SOURCE,MAJ:MIN", "--mountpoint", mountPoint])
    .trim()
    .split(" ");
  if (!device.startsWith("/dev/loop")) throw new Error(`${mountPoint} is not a lab disk`);
  // Otherwise the page cache holds everything twice.
  runTool("losetup", ["--direct-io=on", device]);
  if (canThrottle) writeFileSync(rulesFile(rule), `${number} ${limit}`);
}
