/** Stores and removes the records of damage in an archive (DAMAGE-1). */
import { damageName, type Finding, interrupts } from "../../../core/archive/damage.ts";
import type { History } from "../../../core/archive/history.ts";
import type { Damage } from "../../../core/model/archive.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import type { Objects } from "../../../ports/objects.ts";
import { readHistory } from "./catalogue.ts";
import { listMonthly } from "./monthly.ts";

/**
 * Resolves with why the findings could not be stored, as with read-only credentials, or with null. That must not stop a restore.
 * `served`: see `readHistory`.
 */
export async function recordDamage(
  place: Objects,
  findings: readonly Finding[],
  served: string | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  if (findings.length === 0) return null;
  try {
    // Retention may have removed the object since the reader listed it.
    const history = await readHistory(place, signal, served);
    const monthly = await listMonthly(place, signal);
    for (const { damage, because } of findings.filter((one) => isRetained(history, monthly, one.damage)))
      await place.put(damageName(damage), Buffer.from(`${JSON.stringify({ schema: 1, because })}\n`), signal);
    return null;
  } catch (error) {
    signal.throwIfAborted();
    return messageOf(error);
  }
}

/** Whether the archive still keeps what is damaged. The WAL after a monthly backup is removed on purpose. */
export function isRetained(history: History, monthly: ReadonlySet<string>, damage: Damage): boolean {
  if (damage.kind === "pieces" || damage.kind === "trial")
    return history.backups.some(({ name }) => name === damage.backup);
  if (damage.kind !== "wal") return true;
  return history.backups.some(
    (one) => interrupts(history, damage, one) && (!monthly.has(one.name) || damage.from < one.end),
  );
}
