/** Guardrails: policies that a planned change must pass in addition to the user's role, such as a change freeze. */
import type { RegionName, ServiceName, StoreName } from "../id.ts";

/** The actions of `core/auth/rules.ts` that change production and can wait. Actions that end an outage are never guarded. */
export const guardedActions = [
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
export type GuardedAction = (typeof guardedActions)[number];

export interface Guardrail {
  readonly name: string;
  /** The reason for the guardrail. */
  readonly about: string;
  /** The actions that the guardrail covers. An empty list matches every action. */
  readonly acts: readonly GuardedAction[];
  /** Empty matches any region. An action that names no region affects all of them. */
  readonly regions: readonly RegionName[];
  readonly services: readonly ServiceName[];
  readonly dataStores: readonly StoreName[];
  readonly refuse: Refusal;
  /** The role that may override the guardrail for one action, as its second user. */
  readonly liftedBy: "approver" | "admin" | "nobody";
}

export type Refusal =
  | { readonly kind: "always" }
  /** Dates or minutes in UTC, such as `2026-12-20` or `2026-12-20T18:00Z`. `until` is exclusive. */
  | { readonly kind: "between"; readonly from: string; readonly until: string }
  /** Refuses an action after which fewer regions than this could take over a data store. */
  | { readonly kind: "fewerRegions"; readonly than: number }
  /** Refuses an action that moves data or requests out of these jurisdictions. */
  | { readonly kind: "outside"; readonly jurisdictions: readonly string[] };
