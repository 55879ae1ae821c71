/** How much WAL a member may retain for standbys, clones, archives and logical slots, by the free space of its disk. */
import { readdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Settings } from "./settings.ts";

export interface WalSpace {
  readonly usedMb: number;
  readonly budgetMb: number;
}

/** Half of the space that the disk would have without WAL, rounded down to four binary digits so that it rarely changes. */
export function walBudgetMb(usedMb: number, freeMb: number): number {
  const half = (usedMb + freeMb) / 2;
  const step = 2 ** Math.max(0, Math.floor(Math.log2(half)) - 3);
  return Math.floor(half / step) * step;
}

export async function measureWal(dataDir: string): Promise<WalSpace> {
  const directory = join(dataDir, "pg_wal");
  const segments = (await readdir(directory)).filter((name) => /^[0-9A-F]{24}$/.test(name));
  // A checkpoint may be removing the oldest.
  const newest = segments.sort().at(-1);
  const usedMb = newest ? (segments.length * (await stat(join(directory, newest))).size) / 2 ** 20 : 0;
  const { bavail, bsize } = await statfs(directory);
  return { usedMb, budgetMb: walBudgetMb(usedMb, (bavail * bsize) / 2 ** 20) };
}

/** A disk that is full for a moment must not invalidate a logical slot that is nearly current. */
export const slotLimitMb = (budgetMb: number) => Math.max(budgetMb, 1024);

/** Adds the slot limit to the defaults that fit the host's memory. A `max_wal_size` above 4 GB must fit the disk too. */
export function withWalBudget(hostDefaults: Settings | undefined, budgetMb: number): Settings {
  const maxWalMb = Math.max(Math.floor(budgetMb / 2), 4096);
  return {
    ...hostDefaults,
    ...(maxWalMb < Number.parseInt(hostDefaults?.max_wal_size ?? "", 10) && {
      max_wal_size: `${maxWalMb}MB`,
    }),
    max_slot_wal_keep_size: `${slotLimitMb(budgetMb)}MB`,
  };
}
