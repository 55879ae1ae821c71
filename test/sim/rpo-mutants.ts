/** Mutants of the rules that keep an automatic failover within the RPO. The search for them begins at the seeds for those rules. */

import { firstRpoSeed } from "../../src/sim/rpo/plans.ts";

export const rpoMutants = [
  {
    name: "rpo: writes continue before the withdrawal is confirmed",
    file: "machine/rpo/bound.ts",
    find: "[lease, write, ...(holderState?.unconfirmedWrites ?? [])]",
    replace: "[write ?? holderState?.unconfirmedWrites.at(-1) ?? lease]",
  },
  {
    name: "rpo: without the store, the best standby counts for all",
    file: "machine/rpo/bound.ts",
    find: "Math.min(...flushed)",
    replace: "Math.max(...flushed)",
  },
  {
    name: "rpo: without the store, the position does not advance",
    file: "machine/rpo/bound.ts",
    find: "Math.max(published.position, flushedByAll)",
    replace: "published.position",
  },
  {
    name: "rpo: a lost asynchronous standby is never withdrawn",
    file: "machine/asynchronous/asynchronous.ts",
    find: "!isLagging(draft, one.member)",
    replace: "true",
  },
].map((mutant) => ({ ...mutant, trap: 0, firstSeed: firstRpoSeed }));
