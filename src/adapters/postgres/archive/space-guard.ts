/** Keeps a restore test from filling a disk that a member may use too. */
import { statfs } from "node:fs/promises";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";

const checkEveryMs = 200;

/**
 * Runs `work` if the disk has room for `bytes` and a reserve: a tenth of the disk, or `bytes` again if that is less. Replayed WAL and the
 * member's own writes need unknown space, so `work` is aborted when half of the reserve is gone.
 */
export async function withReservedSpace<T>(
  directory: string,
  bytes: number,
  work: (signal: AbortSignal) => Promise<T>,
  signal: AbortSignal,
  measure: (path: string) => Promise<Record<"bavail" | "blocks" | "bsize", number>> = statfs,
): Promise<T> {
  const { blocks, bsize } = await measure(directory);
  const reserve = Math.min(bytes, (blocks * bsize) / 10);
  const requireFree = async (needed: number, purpose: string) => {
    const free = (await measure(directory)).bavail * bsize;
    if (free < needed)
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `the disk of ${directory} needs ${describeSize(needed)} of free space ${purpose} a trial restore, and has ${describeSize(free)}: free some space, or set archive.proveFolder to a directory on another disk`,
      );
  };
  await requireFree(bytes + reserve, "for");
  const full = new AbortController();
  const timer = setInterval(() => {
    requireFree(reserve / 2, "to continue").catch((error: unknown) => full.abort(error));
  }, checkEveryMs);
  try {
    return await work(AbortSignal.any([signal, full.signal]));
  } finally {
    clearInterval(timer);
    // Whatever the aborted work reports is no evidence of a damaged archive.
    full.signal.throwIfAborted();
  }
}
