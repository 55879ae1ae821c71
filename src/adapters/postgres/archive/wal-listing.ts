/** Lists archived WAL in short steps, because an agent that holds a lease may be the caller. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { plainName, readWalName, type WalObject } from "../../../core/archive/layout.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";

export interface StoredWal extends WalObject {
  /** The object's full name, as `Objects.get` takes it. */
  readonly stored: string;
  readonly storedAt: WallMs;
}

/** About 2 ms of CPU time. */
const namesPerTurn = 1000;

/** In the order of their names. `prefix` is a timeline's directory, or the start of a name in it. */
export async function listStoredWal(
  place: Objects,
  prefix: string,
  segmentBytes: number,
  signal: AbortSignal,
  after?: string,
): Promise<readonly StoredWal[]> {
  const nameAt = prefix.lastIndexOf("/") + 1;
  const found: StoredWal[] = [];
  let count = 0;
  for (const { name: stored, storedAt } of await place.list(prefix, signal, after)) {
    if (++count % namesPerTurn === 0) {
      await nextTurn();
      signal.throwIfAborted();
    }
    const wal = readWalName(plainName(stored.slice(nameAt)), segmentBytes);
    if (wal === null) continue;
    found.push({ name: wal.name, timeline: wal.timeline, from: wal.from, to: wal.to, stored, storedAt });
  }
  return found;
}
