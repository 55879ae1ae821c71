/** The inspection and report of a healthy member of the plain shape; tests override what differs. */
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import type { AgentRecord, MemberReport } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "./lease.ts";

const { epoch } = committedLease;

/** An inspection of a streaming standby. */
export function inspectionOf(incarnation: string, more: Partial<MemberInspection> = {}): MemberInspection {
  return {
    state: "standby",
    incarnation,
    timeline: 1,
    position: 100,
    inserted: 100,
    epoch,
    floor: epoch,
    streaming: true,
    frozen: false,
    sealedBasis: 0,
    sealedPosition: 0,
    replicas: [],
    waitsFor: null,
    problem: "",
    ...more,
  };
}

/** The primary of `committedLease`. Both standbys stream, and commits wait for one of them. */
export function leadingInspection(more: Partial<MemberInspection> = {}): MemberInspection {
  const standbys = ["pg-central", "pg-east"];
  return inspectionOf("w#1", {
    state: "primary",
    streaming: false,
    position: 200,
    inserted: 200,
    replicas: standbys.map((member) => ({ member, streaming: true, flushed: 200 })),
    waitsFor: { acknowledgements: 1, standbys },
    ...more,
  });
}

/** The same, as its agent reports it. */
export function reportOn(incarnation: string, more: Partial<MemberReport> = {}): MemberReport {
  return {
    state: "standby",
    incarnation,
    timeline: 1,
    position: 100,
    epoch,
    floor: epoch,
    seal: null,
    streaming: true,
    ...more,
  };
}

export function agentRecord(region: string, more: Partial<AgentRecord> = {}): AgentRecord {
  return {
    schema: 1,
    region,
    boot: `${region}-1`,
    beat: 40,
    expired: {},
    members: {},
    sees: {},
    applied: 1,
    topology: topologyOf(plainShape).digest,
    holding: {},
    ...more,
  };
}
