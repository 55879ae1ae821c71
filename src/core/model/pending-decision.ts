/** The operator decision that a data store without a primary is waiting for. */
import type { RegionName } from "./id.ts";

export interface PendingDecision {
  /** `approval` allows a lossless failover. `loss` allows one that may lose acknowledged writes. */
  readonly kind: "approval" | "loss";
  /** Regions whose return would allow a failover without loss. */
  readonly awaits: readonly RegionName[];
}

/** The command that accepts the loss of writes. `withoutCommand` removes it from a message. */
export function forcedFailoverCommand(dataStore: string, epoch: number, reason = "TEXT"): string {
  return `holdfast failover ${dataStore} --if-epoch ${epoch} --reason ${reason} --allow-data-loss`;
}

/** The command that continues without the `lost` hosts. */
export function recoverCommand(lost: readonly string[]): string {
  return `holdfast server store recover${lost.length > 0 ? ` --confirm-off ${lost.join(",")}` : ""}`;
}
