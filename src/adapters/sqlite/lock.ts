/**
 * The fault `store-loss`: locks the file for a limited time, so that no process can read or write it.
 *
 * It runs in its own process (`lock-main.ts`). The kernel drops the lock if that process dies, so the fault always ends (SAFE-15).
 */
import { DatabaseSync } from "node:sqlite";

/** The longest wait for the lock; commits take a millisecond. */
const ACQUIRE_TIMEOUT_MS = 5000;

export interface LockOptions {
  /** At most an hour. */
  readonly forMs: number;
  readonly onLocked?: () => void;
}

/** Resolves when the lock is released. Do not call it in a process that will use the store again. */
export async function lockStore(path: string, { forMs, onLocked }: LockOptions): Promise<void> {
  if (!(0 < forMs && forMs <= 3_600_000))
    throw new RangeError(`cannot lock ${path} for ${forMs} ms: at least 1 ms and at most an hour`);
  const database = new DatabaseSync(path, { timeout: ACQUIRE_TIMEOUT_MS });
  try {
    database.exec("BEGIN EXCLUSIVE");
    onLocked?.();
    await new Promise((resolve) => setTimeout(resolve, forMs));
    database.exec("ROLLBACK");
  } finally {
    database.close();
  }
}
