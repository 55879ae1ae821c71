/** The operator decision that a data store without a primary is waiting for. */
import type { HostName } from "./id.ts";

export interface PendingDecision {
  /** `approval` allows a lossless failover. `loss` allows one that may lose acknowledged writes. */
  readonly kind: "approval" | "loss";
  /** The hosts whose return would end the wait. With `approval`, they may have taken over before a cold start (COLD-1). */
  readonly awaits: readonly HostName[];
}

/** The command that accepts the loss of writes. `withoutCommand` removes it from a message. */
export function forcedFailoverCommand(dataStore: string, epoch: number, reason = "TEXT"): string {
  return `holdfast failover ${dataStore} --if-epoch ${epoch} --reason ${reason} --allow-data-loss`;
}

/** The command that continues without the `lost` hosts. */
export function recoverCommand(lost: readonly string[]): string {
  return `holdfast server store recover${lost.length > 0 ? ` --confirm-off ${lost.join(",")}` : ""}`;
}

export function describeColdStart(silent: readonly string[]): string {
  return `all running agents have restarted, and cannot tell whether an operator has recovered the service on ${silent.join(" or ")} meanwhile`;
}

export function coldStartAdvice(dataStore: string): string {
  return `bring back the link or the host, or confirm that no operator ran "store recover" there: holdfast approve ${dataStore}`;
}
