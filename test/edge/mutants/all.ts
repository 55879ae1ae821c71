/** All mutants of the edge. */
import { continuityMutants } from "./continuity.ts";
import { gateMutants } from "./gate.ts";
import type { EdgeMutant } from "./mutant.ts";

export const edgeMutants: readonly EdgeMutant[] = [...gateMutants, ...continuityMutants];
