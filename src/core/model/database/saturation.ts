/** Decides whether a member has more running statements than it can serve, and describes what they wait for. */
import type { MemberDiagnostic } from "../member-diagnostic.ts";
import { describeNames } from "../primitives/describe.ts";

export const saturatedKey = "saturated";

/** The number of busy backends by what they wait for: `CPU`, or a wait event such as `Lock:transactionid`. */
export type BusyBackends = Readonly<Record<string, number>>;

/** With this many for each core, a statement spends most of its time waiting for the others. */
const busyPerCore = 4;
/** A small host still absorbs the burst of one pool. */
const busyMin = 20;
const waitsShown = 3;

/** `samples` are consecutive, and the newest is last. All must be high, so that a single burst does not count. */
export function saturationDiagnostic(
  samples: readonly BusyBackends[],
  cores: number,
): MemberDiagnostic | null {
  const counts = samples.map((sample) => Object.values(sample).reduce((sum, count) => sum + count, 0));
  if (counts.length < 2 || Math.min(...counts) < Math.max(busyMin, busyPerCore * cores)) return null;
  const waits = Object.entries(samples.at(-1) ?? {})
    .toSorted(([, a], [, b]) => b - a)
    .slice(0, waitsShown)
    .map(([wait, count]) => `${count} for ${wait}`);
  return {
    key: saturatedKey,
    urgency: "look",
    text: `saturated by ${counts.at(-1)} busy backends on ${cores === 1 ? "1 core" : `${cores} cores`}, which wait: ${describeNames(waits)}; to end it, find their statement in pg_stat_activity, and cancel or fix it; the load would follow a change of primary`,
  };
}
