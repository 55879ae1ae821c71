/** A wish to have a copy replaced in, a decision out: may it be given up for one of the primary's, now? */

import type { LeaseRecord, MemberReport, RequestRecord } from "../model/record.ts";
import { isTargetOf } from "../model/survival.ts";
import type { DataStore } from "../model/topology.ts";

export interface ReseedFacts {
  readonly request: RequestRecord;
  /** Of a primary that has committed. */
  readonly lease: LeaseRecord;
  readonly dataStore: DataStore;
  readonly reports: ReadonlyMap<string, MemberReport>;
}

export type ReseedDecision =
  | { readonly kind: "reseed" }
  /** Empty: it is being left out of the published copies. Else what usually ends within seconds, as after a change of primary. */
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
  if (!member) return refuse(`${name} has no member in ${request.toRegion ?? "a region that is not named"}`);
  if (member.name === lease.holder)
    return refuse(
      `${member.name} is the primary: first move the primary to an undamaged copy with "holdfast switchover ${name}"`,
    );
  const report = reports.get(member.name);
  // A copy that is given up is never the last whole one.
  if (!report?.damaged) return refuse(`Holdfast knows of no damage to the copy of ${member.name}`);
  // And has nothing that the primary has not: a diverged tail is kept by the way back, before anything else.
  if (!report.streaming || report.epoch !== lease.epoch)
    return {
      kind: "wait",
      because: `${member.name} does not stream from the primary of epoch ${lease.epoch} (its state is ${report.state})`,
    };
  if (reports.get(lease.holder)?.damaged)
    return refuse(
      `the copy of the primary, ${lease.holder}, is damaged as well: first move the primary to an undamaged copy; if there is none, restore a backup`,
    );
  const isPublished = lease.durable.standbys.some((copy) => copy.member === member.name);
  // PROOF-1: what was acknowledged because this copy has it would be on no other.
  if (!isPublished || dataStore.replication === "asynchronous") return { kind: "reseed" };
  return dataStore.strict
    ? refuse(
        `commits wait for ${member.name}, and ${name} is strict: try again once another undamaged copy streams`,
      )
    : { kind: "wait", because: "" };
}
