/** An operation is a change in progress, whether an operator, a plan or Holdfast itself has started it. */
import type { StoreName } from "../id.ts";
import { describeSpan } from "../primitives/describe.ts";
import type { WallMs } from "../time.ts";

/** Kind -> what it covers. */
export const operationKinds = {
  failover:
    "`failover`, `approve`, a plan for a lost region, the handover of a host that shuts down, and any move of an external data store",
  switchover:
    "`switchover` and `failback`, also as steps of a plan or a maintenance, and the automatic failback",
  restart: "`restart`",
  reseed: "`reseed`",
  restore: "`restore --in-place` and `restore --back`",
  upgrade: "`upgrade postgres`, also its check, rehearsal and rollback",
  rollout: "`config apply`, until the topology is in force or rolled back",
  "maintenance-start": "`maintenance --begin`, while it moves requests and primaries",
  maintenance: "a region or host in maintenance, once for each holder",
  drain: "`traffic drain`, once for each holder, and automatic drains",
  plan: "`plan run` and `maintenance --end`",
  drill: "`test drill inject`, and the scheduled switchover drill",
  housekeeping: "the automatic restart after a package update",
  "key-retirement": "`security secrets retire signing-key` and `security secrets restrict`",
} as const;

export type OperationKind = keyof typeof operationKinds;

/** What an operation changes. */
export interface OperationScope {
  readonly kind: OperationKind;
  readonly dataStores: readonly StoreName[];
  /** `REGION` or `REGION:HOST`. `REGION/SERVICE` is one service in a region. */
  readonly places: readonly string[];
}

export interface Operation extends OperationScope {
  /** What an operator types to cancel it. */
  readonly id: string;
  /** Names the record that has its progress, such as `request/ID`. */
  readonly record: string;
  /** Such as `switchover of orders to eu-central`. */
  readonly title: string;
  readonly by: string;
  /** An account, or `USER@HOST` with the shared token. Empty if the client or agent did not report it. */
  readonly owner: string;
  readonly why: string;
  readonly at: WallMs;
  readonly progress: string;
  /** False after the point of no return. */
  readonly isCancellable: boolean;
}

export interface CancelBody {
  readonly by: string;
  readonly why: string;
  /** A user who is limited to some services or regions names the one that the operation concerns. */
  readonly dataStore?: StoreName | undefined;
  readonly region?: string | undefined;
}

/** The header in which the CLI reports `USER@HOST`, and the console `NAME@console`. */
export const originHeader = "holdfast-origin";

/** An origin as it fits into that header. */
export const encodeOrigin = (origin: string) =>
  origin.replace(/[^!-~]/gu, (character) => encodeURIComponent(character)).slice(0, 200);

export const cancelCommand = ({ id }: Pick<Operation, "id">) => `holdfast operations cancel ${id}`;

export const ownerOf = ({ owner, by }: Pick<Operation, "owner" | "by">) => owner || by;

/** `restart of orders, started by ann 12 s ago ("new settings"): 1 of 3 done` */
export function describeOperation(operation: Operation, now: WallMs): string {
  const { title, at, why, progress } = operation;
  const age = describeSpan(Math.max(1000, now - at));
  return `${title}, started by ${ownerOf(operation)} ${age} ago${why && ` ("${why}")`}${progress && `: ${progress}`}`;
}
