/** The upgrade of a data store to another major version of PostgreSQL: its request, and its record in the control store. */
import type { Epoch, Incarnation, MemberName, StoreName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";
import type { StagedDirectories } from "./cutover.ts";
import type { Lsn } from "./lsn.ts";

export const upgradeActions = ["check", "rehearse", "upgrade", "roll-back", "drop-old"] as const;
/** `finishing` follows a failure too: it removes the scratch copies. */
export const upgradePhases = ["checking", "copying", "pausing", "resuming", "finishing", "done"] as const;
export const upgradeSteps = [
  "check",
  "rehearse",
  "copy",
  "replay",
  "convert",
  "link",
  "analyze",
  "clean",
] as const;
/** Consequences that the operator must accept by name. */
export const upgradeRisks = [
  "slots",
  "subscriptions",
  "unlogged",
  "collations",
  "archive-command",
  "data-loss",
  "text-search",
  "user-functions",
  "warnings",
] as const;

export type UpgradeStep = (typeof upgradeSteps)[number];

export interface UpgradeBody {
  /** Idempotency key: requests with the same id start only one run. */
  readonly id: string;
  readonly dataStore: StoreName;
  readonly action: (typeof upgradeActions)[number] | "cancel";
  /** The major version; 0 if the action has none. */
  readonly to: number;
  readonly pauseMaxMs: SpanMs;
  readonly accept: readonly string[];
  readonly by: string;
  readonly why: string;
}

export interface Finding {
  /** An obstacle prevents the upgrade, and so does a risk whose code is not accepted. */
  readonly kind: "obstacle" | "risk" | "note";
  readonly code: string;
  readonly text: string;
}

/** The results of one member's steps so far. */
export interface StepResult {
  readonly findings?: readonly Finding[] | undefined;
  /** The member's major version at the check. */
  readonly major?: number | undefined;
  /** The incarnation of the scratch copy. */
  readonly incarnation?: Incarnation | undefined;
  /** Where the WAL of the upgraded copy ends. */
  readonly position?: Lsn | undefined;
  readonly expectedPauseMs?: SpanMs | undefined;
}

export interface MemberProgress extends StepResult {
  readonly step: UpgradeStep;
  readonly status: "running" | "succeeded" | "failed";
  readonly detail: string;
  /** The agent process that reported it. */
  readonly boot: string;
}

export interface UpgradeRecord extends UpgradeBody {
  readonly schema: 1;
  readonly action: (typeof upgradeActions)[number];
  readonly at: WallMs;
  /** The epoch and its primary at the start. A change of either cancels the run. */
  readonly epoch: Epoch;
  readonly primary: MemberName;
  readonly phase: (typeof upgradePhases)[number];
  readonly members: Readonly<Record<MemberName, MemberProgress>>;
  /** Empty if nothing has failed. */
  readonly failure: string;
  /** When the primary was seen stopped, and where its WAL ends. */
  readonly stopped?: { readonly at: WallMs; readonly position: Lsn } | undefined;
  readonly resumed?: { readonly at: WallMs; readonly epoch: Epoch } | undefined;
  /** The data that the last upgrade or rollback replaced, with all writes up to `at`. Later runs preserve this field. */
  readonly kept?: (StagedDirectories & { readonly major: number; readonly at: WallMs }) | undefined;
}

/** The findings that prevent the action. A dry run (`rehearse`) puts no data at risk, but it runs the same code as an upgrade. */
export function blockersOf({ members, accept, action }: UpgradeRecord): readonly Finding[] {
  return Object.values(members)
    .flatMap(({ findings = [] }) => findings)
    .filter(
      ({ kind, code }) =>
        kind === "obstacle" ||
        (kind === "risk" && (action !== "rehearse" || code === "user-functions") && !accept.includes(code)),
    );
}
