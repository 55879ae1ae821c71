/** Events that must occur in a large enough set of runs. A count of zero fails, because the runs then proved nothing about it. */

export const sometimes: readonly string[] = [
  "promoted",
  "seeded",
  "seeded again",
  "rewind",
  "fencer fired",
  "gate cut a session by its own clock",
  "gate held a reply",
  "a reply of a successful write was lost",
  "an unknown write was applied later",
  "the store's leader changed",
  "asynchronous writes were lost",
  "an edge refused a table",
  "a person accepted loss",
  "a person approved",
  "a role was given back unasked",
  "refused without its fencer",
  "stuck: nothing can be proven",
  "stuck: the lease was deleted",
  "stuck: the store was restored",
  "writes resumed in time",
  "a session moved",
  "an agent found a copy of itself",
  "took over the end of the WAL",
  "a primary was left for stalled storage",
  "a primary was left for slow storage",
];

/** Events that occur once in some 2,500 runs. Smaller sets may lack them. */
const seldom: readonly string[] = ["a reply passed the gate late"];

/** The smallest set of runs that is checked. */
const fewestRuns = 2000;
const enoughForTheSeldom = 20_000;

export function neverHappened(counts: ReadonlyMap<string, number>, runs: number): string[] {
  if (runs < fewestRuns) return [];
  const due = runs < enoughForTheSeldom ? sometimes : [...sometimes, ...seldom];
  return due.filter((name) => !counts.has(name));
}
