/** Decides whether a corrupt standby may be reseeded now, which discards its data and copies the primary again. */

import type { LeaseRecord, MemberReport, RequestRecord } from "../model/record.ts";
import { isInAnyScope, type Scope, scopeOf } from "../model/scope.ts";
import { isTargetOf, protectorsOf } from "../model/survival.ts";
import type { DataStore, Member } from "../model/topology.ts";

export interface ReseedFacts {
  readonly request: RequestRecord;
  /** Must be committed. */
  readonly lease: LeaseRecord;
  readonly dataStore: DataStore;
  readonly reports: ReadonlyMap<string, MemberReport>;
  /** The scopes whose maintenance lets the primary run alone. */
  readonly excluded?: ReadonlySet<Scope>;
}

export type ReseedDecision =
  | { readonly kind: "reseed" }
  /** `because` is empty while the primary unpublishes the standby. Otherwise it names a condition that usually clears in seconds. */
  | { readonly kind: "wait"; readonly because: string }
  | { readonly kind: "refuse"; readonly because: string };

export function decideReseed(facts: ReseedFacts): ReseedDecision {
  const { request, lease, dataStore, reports } = facts;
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
  if (holdsWritesWithout(facts, member))
    return refuse(
      `${name} is strict, so writes would wait for ${member.name}; to let them continue without automatic failover, first run: holdfast maintenance ${member.hostName ? scopeOf(member) : member.region} --begin --alone --reason reseed`,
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

/** RPO-3: whether the member is the last standby that keeps a strict data store within its RPO. */
function holdsWritesWithout({ lease, dataStore, reports, excluded }: ReseedFacts, member: Member): boolean {
  const { rpo, standbys } = lease.durable;
  const hasBound =
    dataStore.replication === "asynchronous"
      ? standbys.some((standby) => standby.member === member.name)
      : rpo !== undefined;
  const protectors = protectorsOf(dataStore, lease.holder);
  if (!dataStore.strict || !hasBound || !protectors.includes(member)) return false;
  if (excluded && protectors.some((one) => isInAnyScope(excluded, one))) return false;
  return protectors.every(({ name }) => {
    const report = reports.get(name);
    return name === member.name || !report?.streaming || report.damaged;
  });
}
