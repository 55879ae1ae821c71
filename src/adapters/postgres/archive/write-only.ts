/** Goes on without a look into a place, where its key may only write. */
import type { Objects } from "../../../ports/objects.ts";

/** null: `look` has failed because of that. Every other failure is passed on. */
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
