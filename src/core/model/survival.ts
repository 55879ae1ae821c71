/**
 * Decides which standbys a commit waits for, from the failure that it must survive.
 *
 * SURVIVE-1. To survive the loss of a region, commits wait for standbys in other regions. To survive the loss of a zone, they
 *   wait for other zones of the primary's region, and never for another region. A nearer standby is only a fallback, used if
 *   commits would otherwise wait for none.
 */

import type { Regions } from "./hosts.ts";
import { separationOf } from "./hosts.ts";
import type { MemberName } from "./id.ts";
import { describeSize, describeSpan } from "./primitives/describe.ts";
import type { DurableSet, MemberRef, RequestRecord, RpoReport } from "./record.ts";
import type { SurvivalView } from "./status.ts";
import type { DataStore, HostLocation, Member } from "./topology.ts";
import { membersAndWalCopy } from "./topology.ts";

/** SURVIVE-1. `fallback`: the standby would be lost together with the primary. */
export function standbyRole(
  topology: Regions,
  dataStore: DataStore,
  primary: MemberName | null,
  standby: MemberName,
): "counts" | "fallback" | "follows" {
  const [from, to] = [primary, standby].map((name) =>
    membersAndWalCopy(dataStore).find((member) => member.name === name),
  );
  if (!from || !to || dataStore.shared) return "counts";
  const separation = separationOf(topology, from, to);
  if (separation === (dataStore.survive ?? "region")) return "counts";
  return separation === "region" ? "follows" : "fallback";
}

/** Whether a region has members of the data store on several hosts. */
export function hasMultiHostRegion(dataStore: DataStore): boolean {
  const members = membersAndWalCopy(dataStore);
  return members.some(
    (a) => a.hostName !== undefined && members.some((b) => a !== b && a.region === b.region),
  );
}

/** The standbys and the followers: every member whose position can be compared with the primary's. */
export function standbysAndFollowers({ standbys, followers }: DurableSet): readonly MemberRef[] {
  return followers ? [...standbys, ...followers] : standbys;
}

/** The members that the RPO relies on: those outside the primary's region, or all others of an asynchronous data store in one region. */
export function protectorsOf({ members, replication }: DataStore, primary: MemberName): readonly Member[] {
  const home = members.find(({ name }) => name === primary)?.region;
  const remote = members.filter(({ region }) => region !== home);
  return remote.length > 0 || replication === "synchronous"
    ? remote
    : members.filter(({ name }) => name !== primary);
}

/** "the last 43 s of writes (12 MB)": what the best of those members lacks. */
export function unreplicatedText({ lagMs, lagBytes }: RpoReport): string {
  if (lagBytes === 0) return "no write so far";
  const size = lagBytes === undefined ? "" : ` (${describeSize(lagBytes)} of WAL)`;
  return `${lagMs === undefined ? "every write since a remote standby last kept up" : `the last ${describeSpan(lagMs)} of writes`}${size}`;
}

/** Whether a request names this member, or only its region. */
export function isTargetOf(
  { toRegion, toMember }: Pick<RequestRecord, "toRegion" | "toMember">,
  { name, region }: Pick<Member, "name" | "region">,
): boolean {
  return toMember === undefined ? region === toRegion : name === toMember;
}

/** The name by which `--to` selects exactly this member. */
export function targetName(
  { members }: { readonly members: readonly HostLocation[] },
  member: Pick<Member, "name" | "region">,
): string {
  return members.filter(({ region }) => region === member.region).length === 1 ? member.region : member.name;
}

export function costText(downtimeMs: number, lossMaxMs: number): string {
  const loss =
    lossMaxMs === 0 ? "no write is lost" : `at most the last ${describeSpan(lossMaxMs)} of writes are lost`;
  return `writes pause for up to ${describeSpan(downtimeMs)}, ${loss}`;
}

/** "host west-a lost now: pg-west-b takes over, writes pause for up to 3 s, no write is lost" */
export function survivalText({ scope, name, member, downtimeMs, lossMaxMs, text }: SurvivalView): string {
  const outcome =
    downtimeMs === null || lossMaxMs === undefined
      ? text
      : `${member} takes over, ${costText(downtimeMs, lossMaxMs)}`;
  return `${scope} ${name} lost now: ${outcome}`;
}
