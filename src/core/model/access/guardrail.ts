/** Rules that planned changes must pass, besides the role of the person who wants them. */
import type { RegionName, ServiceName, StoreName } from "../id.ts";

/** Acts of `core/auth/rules.ts` that change what runs, and can wait. What ends an outage is not among them. */
export const guardedActs = [
  "switchover",
  "failback",
  "restart",
  "reseed",
  "drain",
  "degrade",
  "apply",
  "rotate-passwords",
  "inject-fault",
  "upgrade-postgres",
] as const;
export type GuardedAct = (typeof guardedActs)[number];

export interface Guardrail {
  readonly name: string;
  /** Why it is there. */
  readonly about: string;
  /** Empty: all. */
  readonly acts: readonly GuardedAct[];
  /** Empty: any. An act that names none is about all. */
  readonly regions: readonly RegionName[];
  readonly services: readonly ServiceName[];
  readonly dataStores: readonly StoreName[];
  readonly refuse: Refusal;
  /** Who may let one act pass, as its second person. */
  readonly liftedBy: "approver" | "admin" | "nobody";
}

export type Refusal =
  | { readonly kind: "always" }
  /** Days, or minutes, in UTC: `2026-12-20`, `2026-12-20T18:00Z`. `until` is the first that is free again. */
  | { readonly kind: "between"; readonly from: string; readonly until: string }
  /** If fewer regions than that could take a data store over afterwards. */
  | { readonly kind: "fewerRegions"; readonly than: number }
  /** If it leads data or requests out of them. */
  | { readonly kind: "outside"; readonly jurisdictions: readonly string[] };
