/** During a failover a stopped member starts immediately if the proof needs it, and otherwise after a delay. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { leaseProfiles } from "../../../src/core/model/profile.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { agentRecord, inspectionOf, reportOn } from "../parts/member.ts";

const vacant: LeaseRecord = {
  ...committedLease,
  phase: "vacant",
  because: "PostgreSQL of pg-west is stopped",
};

/** The delay before the stopped member of `region` starts, with a vacant lease and all other members healthy. */
function startsAfterMs(region: string, lease: LeaseRecord, shape = plainShape): number {
  const topology = { ...topologyOf(shape), profile: leaseProfiles.balanced };
  const agent = startAgent(region, shape, topology);
  let revision = 1;
  for (const { name } of topology.regions) {
    if (name === region || name === "west") continue;
    const members = { [`pg-${name}`]: reportOn(`${name[0]}#1`, { position: 105 }) };
    const record = agentRecord(name, { beat: 40, members });
    agent.dispatch({
      kind: "record-changed",
      key: recordKeys.agent(name as string),
      revision: revision++,
      record,
    });
  }
  agent.dispatch({ kind: "record-changed", key: recordKeys.lease(storeName), revision: 9, record: lease });
  agent.dispatch({ kind: "store-loaded" });
  const from = agent.at;
  const stopped = inspectionOf(`${region[0]}#1`, { state: "stopped", streaming: false, position: 105 });
  while (agent.at < from + 10_000) {
    const commands = agent.inspect(`pg-${region}`, stopped);
    if (commands.some((command) => command.kind === "member" && command.op.kind === "start-sealed"))
      return agent.at - from;
    // Without this event the agent would consider the control store lost.
    agent.dispatch({ kind: "store-heard" });
  }
  return Number.POSITIVE_INFINITY;
}

test("a standby that crashed with the primary starts immediately if the proof needs it", () => {
  assert.ok(startsAfterMs("central", vacant) <= 50);
});

test("a standby that the proof does not need starts after a second", () => {
  const standbys = [...vacant.durable.standbys, { member: "pg-north", incarnation: "n#1" }];
  const enough = { ...vacant, durable: { ...vacant.durable, acknowledgements: 2, standbys } };
  const tookMs = startsAfterMs("central", enough, { ...plainShape, members: 4, acknowledgements: 2 });
  assert.ok(900 < tookMs && tookMs < 1200, `${tookMs} ms`);
});

test("the last primary starts after a second if no other member has taken over", () => {
  const tookMs = startsAfterMs("west", vacant);
  assert.ok(900 < tookMs && tookMs < 1200, `${tookMs} ms`);
});
