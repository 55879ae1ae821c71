/** What the status says about storage and commits: the measurements, the comparison, and what the primary's agent does. */

import { recordedStallOf } from "../../core/machine/moves/storage.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { unusableKey } from "../../core/model/database/reachability.ts";
import type { CommitWait } from "../../core/model/database/storage.ts";
import { hostOfMember } from "../../core/model/hosts.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { LeaseRecord, MemberReport } from "../../core/model/record.ts";
import type { DataStoreView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { DataStore } from "../../core/model/topology.ts";

type Reports = ReadonlyMap<MemberName, MemberReport | undefined>;

/** Returns null if the commits of the primary complete, or its agent does not measure them. */
export function waitingCommits(
  lease: LeaseRecord,
  reports: Reports,
): Required<Pick<DataStoreView, "stalled" | "commitWait">> | null {
  const { holder, durable } = lease;
  const stall = recordedStallOf(lease);
  if (stall)
    return {
      commitWait: { ms: stall.stalledMs, on: "storage" },
      stalled: `${stall.because}; Holdfast has fenced ${holder}, and fails over when its lease has expired`,
    };
  const { condition, waitingMs = 0, commitWait: measured } = reports.get(holder)?.storage ?? {};
  const wait: CommitWait | undefined = condition === "stalled" ? { ms: waitingMs, on: "storage" } : measured;
  if (!wait) return null;
  const commitWait = { ...wait, ms: wholeSeconds(wait.ms) };
  const causes: Readonly<Record<CommitWait["on"], string>> = {
    storage: `for the storage of ${holder}${comparison(holder, reports)}`,
    standbys: `for ${durable.acknowledgements} of ${durable.standbys.map(({ member }) => member).join(", ")}`,
    server: `inside PostgreSQL on ${holder}, although its storage responds`,
    unknown: `in ${holder}`,
  };
  return { commitWait, stalled: `commits have waited ${describeSpan(commitWait.ms)} ${causes[wait.on]}` };
}

/** Why the primary stays on bad storage, or although it is unusable. Only its own agent knows, and the status of every region shows it. */
export function storageHoldReason(
  { agents }: AgentState,
  dataStore: DataStore,
  holder: MemberName,
  reports: Reports,
): Partial<Pick<DataStoreView, "holding" | "asks">> {
  const { condition = "ok" } = reports.get(holder)?.storage ?? {};
  const record = agents[hostOfMember(dataStore, holder) ?? ""]?.record;
  const holding = record?.holding[dataStore.name];
  const isUnusable = reports.get(holder)?.remarks?.some(({ key }) => key === unusableKey);
  if ((condition === "ok" && !isUnusable && !reports.get(holder)?.full) || !holding) return {};
  const asks = record?.asks?.[dataStore.name];
  return { holding, ...(asks && { asks }) };
}

export function storageDiagnostics(
  member: MemberName,
  reports: Reports,
  lease: LeaseRecord | undefined,
): readonly MemberDiagnostic[] {
  const storage = reports.get(member)?.storage;
  if (storage?.condition !== "stalled" && storage?.condition !== "slow") return [];
  const found =
    storage.condition === "stalled"
      ? `storage stalled: no sync for ${describeSpan(wholeSeconds(storage.waitingMs ?? 0))}`
      : `storage slow: a sync takes ${storage.syncMs} ms`;
  const isPrimary = lease?.holder === member;
  const isPublished = lease?.durable.standbys.some((copy) => copy.member === member);
  const effect = isPrimary ? "" : `; commits ${isPublished ? "still" : "do not"} wait for it`;
  // The alert on the data store covers a stalled primary.
  const urgency = isPrimary && storage.condition === "stalled" ? null : "look";
  return [{ key: "storage", urgency, text: `${found}${comparison(member, reports)}${effect}` }];
}

function comparison(member: MemberName, reports: Reports): string {
  const others = [...reports].flatMap(([name, report]) => {
    if (name === member || !report?.storage) return [];
    const { waitingMs, syncMs } = report.storage;
    return [`${name}: ${waitingMs === undefined ? `${syncMs} ms per sync` : "no response either"}`];
  });
  return others.length === 0 ? "" : ` (${others.join(", ")})`;
}

/** The status is sent again whenever it changes. */
function wholeSeconds(ms: SpanMs): SpanMs {
  return Math.floor(ms / 1000) * 1000;
}
