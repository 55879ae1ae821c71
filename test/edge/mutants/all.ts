/** All mutants of the edge. */
import { gateMutants } from "./gate.ts";
import type { EdgeMutant } from "./mutant.ts";

export const edgeMutants: readonly EdgeMutant[] = [...gateMutants];
