/** Events that must occur in a large enough set of runs. A count of zero fails, because the runs then proved nothing about it. */

import { firstHostSeed } from "./host-plans.ts";
import { firstSizeSeed } from "./size/plans.ts";
import { firstTwoRegionSeed } from "./two-regions/plans.ts";

const inEveryLayout: readonly string[] = [
  "promoted",
  "seeded",
  "seeded again",
  "rewind",
  "fencer fired",
  "gate held a reply",
  "a reply of a successful write was lost",
  "an unknown write was applied later",
  "the store's leader changed",
  "asynchronous writes were lost",
  "an edge refused a table",
  "refused without its fencer",
  "writes resumed in time",
  "a session moved",
  "took over the end of the WAL",
];

/** Frequent with one host per region, and rare with several. */
const withFewHosts: readonly string[] = [
  "gate closed a session at the lease deadline",
  "a person accepted loss",
  "stuck: nothing can be proven",
  "stuck: the lease was deleted",
];

/** With one host per region. */
export const sometimes: readonly string[] = [
  ...inEveryLayout,
  ...withFewHosts,
  "a person approved",
  "a role was given back unasked",
  "stuck: the store was restored",
  "an agent found a copy of itself",
  "a primary was left for stalled storage",
  "a primary was left for slow storage",
];

/** `seldom`: events that occur once in some 2,500 runs. Smaller sets may lack them. */
const oneHost = { often: sometimes, seldom: ["a reply passed the gate late"] };
const severalHosts = { often: [...inEveryLayout, "seeded from a neighbour"], seldom: withFewHosts };
const twoRegions = { often: ["writes resumed in time", "the store's leader changed"], seldom: [] };
const largeDatabase = ["an outage was as short as possible", "took over the end of the WAL"];

/** The smallest set of runs that is checked. */
const runsMin = 2000;
const runsMinForRareEvents = 20_000;

export function neverHappened(
  counts: ReadonlyMap<string, number>,
  firstSeed: number,
  runs: number,
): string[] {
  if (runs < runsMin) return [];
  if (firstSizeSeed <= firstSeed) return largeDatabase.filter((name) => !counts.has(name));
  const { often, seldom } =
    firstSeed < firstHostSeed ? oneHost : firstSeed < firstTwoRegionSeed ? severalHosts : twoRegions;
  const required = runs < runsMinForRareEvents ? often : [...often, ...seldom];
  return required.filter((name) => !counts.has(name));
}
