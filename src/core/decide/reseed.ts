/** Decides whether a corrupt standby may be reseeded now, which discards its data and copies the primary again. */

import type { LeaseRecord, MemberReport, RequestRecord } from "../model/record.ts";
import { isTargetOf } from "../model/survival.ts";
import type { DataStore } from "../model/topology.ts";

export interface ReseedFacts {
  readonly request: RequestRecord;
  /** Must be committed. */
  readonly lease: LeaseRecord;
  readonly dataStore: DataStore;
  readonly reports: ReadonlyMap<string, MemberReport>;
}

export type ReseedDecision =
  | { readonly kind: "reseed" }
  /** `because` is empty while the primary unpublishes the standby. Otherwise it names a condition that usually clears in seconds. */
  | { readonly kind: "wait"; readonly because: string }
  | { readonly kind: "refuse"; readonly because: string };

export function decideReseed({ request, lease, dataStore, reports }: ReseedFacts): ReseedDecision {
  const refuse = (because: string): ReseedDecision => ({ kind: "refuse", because });
  const { name } = dataStore;
  if (request.ifEpoch !== 0 && request.ifEpoch !== lease.epoch)
    return refuse(
      `the request is for epoch ${request.ifEpoch}, but ${name} is at epoch ${lease.epoch}; check "holdfast status" before you send it again`,
    );
  const member = dataStore.members.find((one) => isTargetOf(request, one));
  if (!member)
    return refuse(
      `${name} has no member in ${request.toRegion ?? "the target region (the request names none)"}`,
    );
  if (member.name === lease.holder)
    return refuse(
      `${member.name} is the primary: first move the primary to an undamaged member with "holdfast switchover ${name}"`,
    );
  const report = reports.get(member.name);
  // Only corrupt data is discarded, so a reseed never destroys the last intact member.
  if (!report?.damaged) return refuse(`Holdfast knows of no damage to the data of ${member.name}`);
  // A streaming standby has nothing that the primary lacks. Any diverged WAL was saved when it rejoined.
  if (!report.streaming || report.epoch !== lease.epoch)
    return {
      kind: "wait",
      because: `${member.name} does not stream from the primary of epoch ${lease.epoch} (its state is ${report.state})`,
    };
  if (reports.get(lease.holder)?.damaged)
    return refuse(
      `the data of the primary, ${lease.holder}, is damaged as well: first move the primary to an undamaged member; if there is none, restore a backup`,
    );
  const isPublished = lease.durable.standbys.some((standby) => standby.member === member.name);
  // PROOF-1: a published standby may be the only standby with some acknowledged writes.
  if (!isPublished || dataStore.replication === "asynchronous") return { kind: "reseed" };
  return dataStore.strict
    ? refuse(
        `commits wait for ${member.name}, and ${name} is strict: try again once another undamaged standby streams`,
      )
    : { kind: "wait", because: "" };
}
