/** Divides a limit among several processes, so that together they never exceed it. */

export interface WorkerShare {
  /** The zero-based index of this worker. */
  readonly index: number;
  /** The number of workers. */
  readonly of: number;
}

export const fullShare: WorkerShare = { index: 0, of: 1 };

/**
 * Whole numbers with the sum `total` over all parts (Hermite's identity); Infinity stays Infinity. Unless the total is 0, each part is at
 * least 1, since a process with the limit 0 would refuse all clients. So if the total is below `of`, the sum is `of`.
 */
export function shareOfLimit(total: number, { index, of }: WorkerShare): number {
  return Math.max(Math.min(1, total), Math.floor((total + index) / of));
}
