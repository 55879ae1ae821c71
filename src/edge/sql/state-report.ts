/**
 * The message in which a gate reports a session's state to its edge, so that the edge can move the session.
 *
 * - STATEREPORT-1. A state report has a message type that PostgreSQL does not use, and is inserted between two of its messages. It goes
 *   only to an edge that has announced support in the startup packet, and the edge does not forward it.
 * - STATEREPORT-2. `forwardedBytes` counts the client's bytes that PostgreSQL has received after the startup packet. Later bytes were not
 *   executed, and go to the next session.
 * - STATEREPORT-3. A gate also reports that a session cannot move, since the edge may not find that out from its statements. This holds until
 *   the next report.
 */
import type { NextPrimary } from "../../core/model/session.ts";
import type { RestorableState } from "../../core/sql/move.ts";
import { message } from "../../host/postgres-messages.ts";

export const stateReportType = "~";

export interface StateReport {
  /**
   * If true, the edge must move the session now. If false, the reported state is valid until the client's
   * next message.
   */
  readonly isMoveRequested: boolean;
  readonly forwardedBytes: number;
  /** The settings and prepared statements to restore in the new session. */
  readonly state: RestorableState;
  /** The target of a coming switchover, for a pre-promotion login (PRELOGIN-1). It is absent if there is none. */
  readonly nextPrimary?: NextPrimary;
  /** IDLEREPORT-3. The edge may give up the backend now. An edge before 0.8 keeps it. */
  readonly mayPark?: true;
}

/** STATEREPORT-3. */
export interface PinnedReport {
  readonly pinnedBecause: string;
}

/** The JSON field names of a `StateReport`, which released versions read and write. */
interface StateReportJson {
  readonly isPlanned: boolean;
  readonly passedBytes: number;
  readonly remake: RestorableState;
  readonly next?: NextPrimary;
  readonly mayPark?: true;
  readonly pinnedBecause?: string;
}

export function encodeStateReport(report: StateReport): Buffer {
  const json: StateReportJson = {
    isPlanned: report.isMoveRequested,
    passedBytes: report.forwardedBytes,
    remake: report.state,
    ...(report.nextPrimary && { next: report.nextPrimary }),
    ...(report.mayPark && { mayPark: true }),
  };
  return message(stateReportType, Buffer.from(JSON.stringify(json)));
}

/** An edge before 0.7 takes it for a state report, so it has a state that no edge moves and no server accepts. */
export function encodePinnedReport(pinnedBecause: string): Buffer {
  const json: StateReportJson = {
    pinnedBecause,
    isPlanned: false,
    passedBytes: -1,
    remake: {
      settings: [["holdfast_pinned_session", "on"]],
      statements: [],
      unnamed: null,
      mayLoseCommits: true,
    },
  };
  return message(stateReportType, Buffer.from(JSON.stringify(json)));
}

/** The state report is not validated, because the edges and gates of one topology trust each other. */
export function parseStateReport(body: Buffer): StateReport | PinnedReport {
  const json = JSON.parse(body.toString()) as StateReportJson;
  if (json.pinnedBecause !== undefined) return { pinnedBecause: json.pinnedBecause };
  return {
    isMoveRequested: json.isPlanned,
    forwardedBytes: json.passedBytes,
    state: json.remake,
    ...(json.next && { nextPrimary: json.next }),
    ...(json.mayPark && { mayPark: true }),
  };
}
