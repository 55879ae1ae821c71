/** Mutants of the rules for an ordinary bad day. The search for them begins at the seeds for those rules. */

import { firstTroubleSeed } from "../../src/sim/troubles/plans.ts";

export const troubleMutants = [
  {
    name: "trouble: a hung primary keeps its lease",
    file: "machine/holder.ts",
    find: 'if (inspection.state === "primary" || isStopping(draft)) renewIfDue',
    replace: 'if (inspection.state !== "stopped" || isStopping(draft)) renewIfDue',
  },
  {
    name: "trouble: a busy primary loses its lease",
    file: "machine/holder.ts",
    find: 'if (inspection.state === "primary" || isStopping(draft)) renewIfDue',
    replace: 'if ((inspection.state === "primary" && !inspection.isBusy) || isStopping(draft)) renewIfDue',
  },
  {
    name: "trouble: a stall closes the sessions",
    file: "machine/fencing.ts",
    find: ", keepsLocks: true",
    replace: "",
  },
  {
    name: "trouble: a restart races against the fencer",
    file: "machine/lease-write.ts",
    find: " + (write.graceMs ?? 0)",
    replace: "",
  },
].map((mutant) => ({ ...mutant, trap: 0, firstSeed: firstTroubleSeed }));
