/** Lets a restore that meets damage record it (DAMAGE-1), and start again from the next backup. */
import { damageId } from "../../../core/archive/damage.ts";
import type { Objects } from "../../../ports/objects.ts";
import { recordDamage } from "./damage-records.ts";
import { DamageError, findingsOf } from "./integrity/damage-error.ts";
import { planRestore, type RestorePlan } from "./plan-restore.ts";

interface Attempt {
  readonly place: Objects;
  readonly plan: RestorePlan;
  readonly onFallback?: (plan: RestorePlan) => void;
}

/** Every attempt has the same target and the same branch. Each avoids one more damage, so their number is bounded. */
export async function withFallback<T>(
  attempt: Attempt,
  restore: (plan: RestorePlan) => Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  const { place, plan, onFallback } = attempt;
  try {
    return await restore(plan);
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    const { finding } = error;
    if (plan.found.some(({ damage }) => damageId(damage) === damageId(finding.damage))) throw error;
    await recordDamage(place, findingsOf(error), plan.choice.served, signal);
    const choice = { ...plan.choice, branch: plan.branch, found: [...plan.found, finding] };
    // A missing key is not damage, so its own error stays.
    const next = await planRestore(place, plan.to, signal, choice).catch((other: unknown) =>
      Promise.reject(error.isCertain ? other : error),
    );
    onFallback?.(next);
    return withFallback({ ...attempt, plan: next }, restore, signal);
  }
}
