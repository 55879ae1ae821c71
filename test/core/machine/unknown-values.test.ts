/** The machine preserves unknown fields in a newer version's records, and never acts on unknown values (FORMAT-1, FORMAT-2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/machine/command.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import {
  type AgentRecord,
  type LeaseRecord,
  type RequestRecord,
  recordKeys,
} from "../../../src/core/model/record.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { inspectionOf, leadingInspection } from "../parts/member.ts";
import { requestFor } from "../parts/request.ts";

const { leaseMs } = topologyOf(plainShape).profile;

/** An agent's commands over four leases, with the inspection `seen`. All writes succeed. */
function orderedBy(region: string, lease: LeaseRecord, seen: MemberInspection, request?: RequestRecord) {
  const agent = startAgent(region);
  const ordered: Command[] = [];
  let revision = 9;
  const settle = (commands: readonly Command[]): void => {
    for (const command of commands) {
      ordered.push(command);
      if (command.kind !== "write") continue;
      const outcome = { kind: "succeeded", revision: ++revision } as const;
      settle(agent.dispatch({ kind: "write-replied", id: command.id, outcome }));
    }
  };
  settle(
    agent.dispatch({ kind: "record-changed", key: recordKeys.lease(storeName), revision, record: lease }),
  );
  if (request)
    settle(
      agent.dispatch({
        kind: "record-changed",
        key: recordKeys.request(request.id),
        revision,
        record: request,
      }),
    );
  settle(agent.dispatch({ kind: "store-loaded" }));
  for (const until = agent.at + 4 * leaseMs; agent.at < until;) settle(agent.inspect(`pg-${region}`, seen));
  const written = <T>(room: string) =>
    ordered.flatMap((command) =>
      command.kind === "write" && command.key.startsWith(room) ? [command.record as T] : [],
    );
  return {
    ops: ordered.flatMap((command) => (command.kind === "member" ? [command.op.kind] : [])),
    leases: written<LeaseRecord>("lease/"),
    votes: written<AgentRecord>("agent/").flatMap(({ expired }) => Object.keys(expired)),
    answers: written<RequestRecord>("request/"),
  };
}

test("a renewal preserves unknown fields at every depth", () => {
  const later = { later: { since: 7 } };
  const { primary, durable } = committedLease;
  const lease = {
    ...committedLease,
    ...later,
    primary: { ...primary, ...later },
    durable: { ...durable, ...later },
  } as LeaseRecord;
  const { leases } = orderedBy("west", lease, leadingInspection());
  assert.ok(leases.length > 3);
  for (const renewed of leases)
    assert.deepEqual(
      [renewed, renewed.primary, renewed.durable].map((part) => (part as unknown as typeof later).later),
      [later.later, later.later, later.later],
    );
});

const resting: LeaseRecord = { ...committedLease, phase: "unknown" };

test("a lease in an unknown phase never expires: no vote, no seal, no claim", () => {
  const { ops, leases, votes } = orderedBy("central", resting, inspectionOf("c#1"));
  assert.deepEqual([ops, leases, votes], [[], [], []]);
});

test("a holder that does not know the lease's phase kills its primary, and does not write the lease", () => {
  const { ops, leases } = orderedBy("west", resting, leadingInspection());
  assert.deepEqual([new Set(ops), leases], [new Set(["end"]), []]);
});

for (const request of [
  requestFor("unknown", "east"),
  requestFor("switchover", "east", { status: "unknown" }),
  requestFor("approve", null, { status: "unknown" }),
])
  test(`a request of kind ${request.kind}, ${request.status}, is left to a newer agent`, () => {
    const { ops, answers } = orderedBy("west", committedLease, leadingInspection(), request);
    assert.deepEqual([ops.includes("prepare-stop"), answers], [false, []]);
  });
