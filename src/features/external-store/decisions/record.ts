/** The records of an external data store: one says which region writes, and each host has one for what it observes. */

import type { ExternalWriter } from "../../../core/model/database/external.ts";
import type { Observation } from "../../../core/model/database/observation.ts";
import type { Epoch, HostName, RegionName, StoreName } from "../../../core/model/id.ts";
import type { RequestRecord } from "../../../core/model/record.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { IncidentRecord, IncidentStep } from "../../../core/review/incident.ts";

export const writerKey = (store: StoreName) => `external/${store}`;
export const reportKey = (store: StoreName, host: HostName) => `external-report/${store}/${host}`;

export interface WriterRecord {
  readonly schema: 1;
  readonly epoch: Epoch;
  /** Null until exactly one member has reported that it is the primary. */
  readonly writer: RegionName | null;
  readonly isFailover: boolean;
  /** Whether the writer was promoted without proof that it had every write. */
  readonly mayHaveLostWrites: boolean;
  readonly change: Change | null;
  /** The members that do not follow the writer yet. None of them can be promoted. */
  readonly stale: Readonly<Record<RegionName, Repair>>;
  /** A fence of the writer has failed, perhaps halfway, and `promote` has not undone it yet. It counts only in its epoch. */
  readonly failedFence?: (Omit<Repair, "needs"> & { readonly epoch: Epoch }) | null;
  /** The results of the last requests. The requests' own records are copies. */
  readonly outcomes: readonly Outcome[];
  /** The last change, until it has its own record. */
  readonly incident: IncidentRecord | null;
}

export interface Repair {
  readonly needs: "fence" | "rejoin";
  readonly problem: string;
  /** The host that tries next. Absent: the coordinator. */
  readonly by?: HostName;
}

export type Outcome = Pick<RequestRecord, "id" | "status" | "detail">;
export type Phase = "drain" | "fence" | "catch-up" | "promote";

export interface Change {
  readonly kind: "failover" | "switchover" | "failback";
  /** The member to fence. */
  readonly from: RegionName;
  /** The member to promote. In a rollback it is the current writer. */
  readonly to: RegionName;
  readonly phase: Phase;
  /** The host that runs the phase. */
  readonly by: HostName;
  /** Rises with each phase, retry and takeover. */
  readonly attempt: number;
  /** Why the last attempt of this phase failed, or an empty string. */
  readonly problem: string;
  readonly because: string;
  readonly requests: readonly string[];
  readonly impactAt: WallMs;
  readonly steps: readonly IncidentStep[];
  readonly rolledBackBecause?: string;
  /** No agent beside the old primary has seen it fail, so it may still be taking writes. */
  readonly mayBeCutOff?: boolean;
  /** `from` is the target of a change that was stuck. No client has written there, so there is nothing to catch up with. */
  readonly isRedirected?: boolean;
  readonly isConfirmedOff?: boolean;
  readonly acceptsLoss?: boolean;
  readonly isCaughtUp?: boolean;
}

export interface HostReport {
  readonly schema: 1;
  /** The epoch in which the observations began. */
  readonly epoch: Epoch;
  readonly members: Readonly<Record<RegionName, Observation>>;
  /** This host's vote against the writer. */
  readonly isDown: boolean;
  /** When the writer began to fail, for the incident's timeline only. */
  readonly failingAt: WallMs | null;
  /** Each replica's lag when this host last saw the primary. Null if it is unknown, and absent if this host cannot tell. */
  readonly lastLagMs: Readonly<Record<RegionName, SpanMs | null>>;
  /** Absent if `lastLagMs` is only what the replicas report. */
  readonly isLagMeasured?: boolean;
  /** Why this host cannot run the commands, or an empty string. */
  readonly refusal: string;
}

export const initialRecord: WriterRecord = {
  schema: 1,
  epoch: 0,
  writer: null,
  isFailover: false,
  mayHaveLostWrites: false,
  change: null,
  stale: {},
  outcomes: [],
  incident: null,
};

/** Keeps unknown fields (FORMAT-1), and ignores a record of another version (FORMAT-2). */
export function decodeRecord<R extends WriterRecord | HostReport>(text: string): R | undefined {
  try {
    const record = JSON.parse(text) as R;
    return record.schema === 1 && Number.isInteger(record.epoch) ? record : undefined;
  } catch {
    return undefined;
  }
}

export function writerOf({ epoch, writer, change, isFailover }: WriterRecord): ExternalWriter {
  const traffic = change === null ? "open" : change.phase === "drain" ? "draining" : "held";
  return { epoch, region: writer, traffic, isFailover };
}

export function failedFenceOf({ failedFence, epoch, change }: WriterRecord) {
  return failedFence?.epoch === epoch && !change ? failedFence : null;
}

export function responds({ role }: Pick<Observation, "role">): boolean {
  return role !== "down" && role !== "unknown";
}
