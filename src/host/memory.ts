/** The memory that this process may use: that of the host, or the limit of its container or unit. */
import { totalmem } from "node:os";

export function usableMemoryBytes(): number {
  // Without a limit, this returns 0 or more than the total memory.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}
