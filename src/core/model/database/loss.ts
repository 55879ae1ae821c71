/** Writes that a failover lost. When the old primary rejoins, they are saved in a directory beside its data. */
import type { Epoch, MemberName, RegionName } from "../id.ts";
import type { WallMs } from "../time.ts";

export interface DivergedWrites {
  /** The directory's name. */
  readonly id: string;
  /** The epoch in which the member was primary, or else its highest epoch. */
  readonly epoch: Epoch;
  readonly transactions: number;
  /** Commit times of the first and the last transaction, in ISO 8601. */
  readonly from: string;
  readonly to: string;
  /** Up to ten affected tables, such as `orders.public.paid`. Empty if unknown. */
  readonly tables: readonly string[];
  /** The directory's path on the member's host. */
  readonly folder: string;
  /** SQL files that reapply the rows. Absent if none could be saved. */
  readonly rows?: readonly string[] | undefined;
  /** Set if some commits on that primary were configured not to wait for a standby. */
  readonly early?: true | undefined;
}

/**
 * A loss that may include acknowledged writes, and that no operator has settled. `transactions` and the related fields are
 * absent until the member rejoins.
 */
export interface LossView extends Partial<DivergedWrites> {
  readonly id: string;
  readonly epoch: Epoch;
  readonly member: MemberName;
  readonly region: RegionName;
  /** A sentence that says what was saved, and where. */
  readonly text: string;
}

export function lostWritesAdvice(loss: Pick<LossView, "id" | "member" | "folder" | "rows">): string {
  const { id, member, folder: directory, rows: sqlFiles = [] } = loss;
  const command = `holdfast incident settle ${id} --reason ...`;
  if (directory === undefined) return `bring back ${member}; if it is lost for good: ${command}`;
  const [first] = sqlFiles;
  return `${first === undefined ? "" : `to insert their rows again, run ${reapplyCommand(first)}; `}when you have dealt with the lost writes: ${command}`;
}

/** The command that reapplies saved rows. It needs a role that may write their tables. */
export function reapplyCommand(file: string): string {
  return `psql "$DATABASE_URL" -f ${file}`;
}

/** The losses that operators have settled, under the key `losses`. Only `agent/history/losses.ts` reads it. */
export interface LossesRecord {
  readonly schema: 1;
  /** The 100 most recently settled losses. */
  readonly settled: readonly {
    readonly id: string;
    readonly by: string;
    readonly why: string;
    readonly at: WallMs;
  }[];
}
