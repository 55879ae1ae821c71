/** Skips reads of a destination whose key is write-only. */
import type { Objects } from "../../../ports/objects.ts";

/** Returns null if `look` failed because the key is write-only. Rethrows any other failure. */
export async function unlessWriteOnly<T>(
  place: Objects,
  look: Promise<T>,
  signal: AbortSignal,
): Promise<T | null> {
  try {
    return await look;
  } catch (error) {
    if (await place.isWriteOnly?.(signal).catch(() => false)) return null;
    throw error;
  }
}
