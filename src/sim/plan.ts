/** The plan of a run: a world, its faults, the end of the faults, and the expected result. */

import type { Ablation } from "./ablation.ts";
import type { Fault, FaultKind } from "./fault.ts";
import type { WorldOptions } from "./world.ts";

export interface Plan {
  readonly world: WorldOptions;
  readonly faults: readonly Fault[];
  /** When the faults end and the liveness phase begins. */
  readonly healAt: number;
  /** A permanent fault that is injected at that time, or null if everything is healed. */
  readonly broken: Fault | null;
  /**
   * Writes must resume within `span` after `after` (P1, P2). Null if there are too many faults for such a
   * promise.
   */
  readonly resumesWithin: { readonly after: number; readonly span: number } | null;
  /** Most changes of primary after the first start (SAFE-12), or null for any number. */
  readonly changesMax: number | null;
  /**
   * Until the faults end, the primary stays in its first region and no write is lost (CLAIM-3). If omitted,
   * it may leave.
   */
  readonly staysLocal?: boolean;
  /** The indexes of the hosts whose faults never end (`liveness/plans.ts`). The field is absent in other plans. */
  readonly minority?: readonly number[];
  /** The last fault strikes just before `healAt`, and its outage is compared with the shortest possible one (`size/oracle.ts`). */
  readonly boundsOutage?: boolean;
  /** From this time on, the gate of the first primary closes no session. */
  readonly keepsSessionsFrom?: number;
  /** An event that must have been counted by the end of the run. */
  readonly expects?: { readonly rule: string; readonly event: string };
}

/** For plans with too many faults to guarantee a recovery time. They inject no permanent fault at `healAt`. */
export const noTimingGuarantees = { broken: null, resumesWithin: null, changesMax: null } as const;

/** Whether a fault is fair: with a guard switched off, the others need not handle what only that guard can. */
export function isFair(kind: FaultKind, ablation: Ablation, seedShare: number): boolean {
  // Rare on purpose, because nothing can be proven after them, and a run that is stuck shows little.
  if (kind === "lose-lease" || kind === "rollback" || kind === "wipe" || kind === "restore")
    return seedShare < 0.1;
  const guards: readonly FaultKind[] = ["kill-fencer", "pause-fencer", "kill-gate", "pause-gate"];
  if (ablation.fencer || ablation.gate) {
    if (guards.includes(kind)) return false;
    if (ablation.gate && (kind === "pause-region" || kind === "disk-hung")) return false;
  }
  return true;
}
