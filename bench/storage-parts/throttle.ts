/** Limits the bandwidth of a lab disk with the kernel's blkio controller (cgroup v1). */
import { existsSync, writeFileSync } from "node:fs";
import { runTool } from "../../src/lab/net/tool.ts";

/** Writeback is accounted to the root group. A rule there affects only the device that it names. */
const rulesFile = "/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device";

export const canThrottle = existsSync(rulesFile);

/** `megabytesPerSecond`: 0 removes the limit, which would otherwise apply to the next user of the loop device. */
export function throttleWrites(mountPoint: string, megabytesPerSecond: number): void {
  const [device = "", number] = runTool("findmnt", ["-nro", "SOURCE,MAJ:MIN", "--mountpoint", mountPoint])
    .trim()
    .split(" ");
  if (!device.startsWith("/dev/loop")) throw new Error(`${mountPoint} is not a lab disk`);
  // Otherwise the page cache holds everything twice.
  runTool("losetup", ["--direct-io=on", device]);
  if (canThrottle) writeFileSync(rulesFile, `${number} ${megabytesPerSecond * 1e6}`);
}
