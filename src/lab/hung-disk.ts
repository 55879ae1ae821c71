/** The fault `disk-hang` of the demo and of `holdfast dev`: each member gets its own volume, and one of them is frozen. */
import { dirname } from "node:path";
import type { SpanMs } from "../core/model/time.ts";
import type { LabLayout, RegionLayout } from "./layout.ts";
import { type BrokenDisk, breakDisk, isDisk, makeDisk, removeDisksBelow } from "./net/disk.ts";
import { findTool } from "./net/tool.ts";
import { isRootOfMachine } from "./net/user-namespace.ts";

/** Returns why this process cannot create freezable volumes, or null. */
export function whyNoHungDisk(): string | null {
  if (process.platform !== "linux") return `the fault disk-hang needs Linux, but this is ${process.platform}`;
  if (!isRootOfMachine())
    return 'the fault disk-hang mounts and freezes a volume, which needs root: run it with "sudo", or try --fault region-freeze';
  const missing = ["mkfs.ext4", "mount", "fsfreeze"].filter((tool) => findTool(tool) === null);
  return missing.length === 0
    ? null
    : `the fault disk-hang needs ${missing.join(" and ")} (Debian: e2fsprogs, mount, util-linux)`;
}

/** Mounts all volumes or none. They are removed with the lab's directory. */
export function mountMemberDisks({ root, regions }: LabLayout): void {
  try {
    for (const { member } of regions) if (member) makeDisk(dirname(member.dataDir));
  } catch (error) {
    removeDisksBelow(root);
    const because = `cannot mount a volume for the fault disk-hang (a container needs loop devices): ${(error as Error).message}`;
    throw new Error(because, { cause: error });
  }
}

/** Returns null if the volume of the region's member can be frozen. */
export function whyDiskCannotHang({ name, member }: RegionLayout): string | null {
  if (member === null) return `${name} is a witness, and has no database volume`;
  return isDisk(dirname(member.dataDir))
    ? null
    : "the members have no volumes of their own: start again as root with --fault disk-hang";
}

export function hangDisk(region: RegionLayout, forMs: SpanMs): BrokenDisk {
  const because = whyDiskCannotHang(region);
  if (because !== null) throw new Error(because);
  return breakDisk(dirname(region.member?.dataDir ?? ""), { kind: "disk-hang" }, forMs);
}
