/** PROOF-9 in the lease record: a standby can replace a primary that was lost before any standby streamed from it. */
import type { Lsn } from "../model/database/lsn.ts";
import type { Epoch } from "../model/id.ts";
import type { DurableSet, LeaseRecord, TimelineFork } from "../model/record.ts";

/** The range of WAL that a promotion wrote, to be published with the commit of its claim. */
export function promotionOf(
  { cutover, primary, durable }: LeaseRecord,
  { position: to, fork }: { readonly position: Lsn; readonly fork?: TimelineFork | undefined },
): Pick<DurableSet, "promotion"> {
  const followsCutover = cutover !== undefined && cutover.epoch === primary?.epoch && durable.final;
  if (followsCutover) return { promotion: { from: durable.position, to } };
  return fork ? { promotion: { from: fork.at, to } } : {};
}

/** Marks a claim by a member that lacks that WAL. Its timeline may get the lost primary's number, so no SQL session may continue across it. */
export function withoutPromotion(
  { cutover, durable }: LeaseRecord,
  position: Lsn,
  epoch: Epoch,
): Partial<LeaseRecord> {
  if ((durable.promotion?.to ?? 0) <= position) return {};
  return cutover ? { cutover: { ...cutover, intactSince: epoch } } : { timelineReusedAt: epoch };
}
