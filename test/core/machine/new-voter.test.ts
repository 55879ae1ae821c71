/** VOTER-3: a new region does not count as a voter until its host has joined. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/machine/command.ts";
import { type AgentRecord, type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { votersOf } from "../../../src/core/model/voters.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { agentRecord, leadingInspection } from "../parts/member.ts";

const key = recordKeys.lease(storeName);
const plain = topologyOf(plainShape);
const [first] = plain.regions;
assert.ok(first);
const added = (name: string) => ({ ...first, name, agent: { host: name, port: 7400 } });
const grown = { ...plain, regions: [...plain.regions, added("south")] };

/** The primary's agent with the grown topology. */
function holder(topology = grown) {
  const agent = startAgent("west", plainShape, topology);
  const writes: { readonly id: number; readonly record: LeaseRecord }[] = [];
  const asks: number[] = [];
  let deadline = 0;
  let isUnderWay = false;
  let revision = 9;
  const take = (commands: readonly Command[]) => {
    for (const command of commands) {
      if (command.kind === "write" && command.key === key) {
        writes.push({ id: command.id, record: command.record as LeaseRecord });
        isUnderWay = true;
      }
      if (command.kind === "ask-peers") asks.push(command.id);
      if (command.kind === "keepalive") deadline = command.deadline;
    }
  };
  const wakeUntil = (isDone: () => boolean) => {
    for (let times = 0; times < 1000 && !isDone(); times++) take(agent.dispatch({ kind: "woken" }));
    assert.ok(isDone());
  };
  const renew = () => {
    wakeUntil(() => isUnderWay);
    const write = writes.at(-1);
    assert.ok(write);
    return write;
  };
  const answered = ({ id }: { readonly id: number }) => {
    revision++;
    isUnderWay = false;
    take(agent.dispatch({ kind: "write-replied", id, outcome: { kind: "succeeded", revision } }));
  };
  const unanswered = () => {
    const outcome = { kind: "unknown", because: "no answer" } as const;
    isUnderWay = false;
    take(agent.dispatch({ kind: "write-replied", id: writes.at(-1)?.id ?? 0, outcome }));
  };
  const promise = (from: string) => {
    const before = deadline;
    take(agent.dispatch({ kind: "peer-answered", id: asks.at(-1) ?? 0, from, promised: true, because: "" }));
    return before < deadline;
  };
  const record = { ...committedLease, voters: votersOf(plain) };
  agent.dispatch({ kind: "record-changed", key, revision, record });
  agent.dispatch({ kind: "store-loaded" });
  take(agent.inspect("pg-west", leadingInspection()));
  const begun = writes[0];
  assert.ok(begun);
  const untilAsked = () => {
    const known = asks.length;
    wakeUntil(() => known < asks.length);
  };
  const hear = (name: string, more: Partial<AgentRecord> = {}) => {
    revision++;
    const reported = agentRecord(name, more);
    take(agent.dispatch({ kind: "record-changed", key: recordKeys.agent(name), revision, record: reported }));
  };
  const hearTwice = (name: string) => {
    hear(name);
    hear(name);
  };
  return { begun, renew, answered, unanswered, promise, untilAsked, hear, hearTwice };
}

test("the lease lists a new voter once its agent sends heartbeats", () => {
  const { begun, renew, answered, hear } = holder();
  assert.deepEqual(begun.record.voters, votersOf(plain));
  answered(begun);
  hear("south");
  const early = renew();
  assert.deepEqual(early.record.voters, votersOf(plain), "its last word may be of years ago");
  answered(early);
  hear("south");
  assert.deepEqual(renew().record.voters, votersOf(grown));
});

test("an extension needs a majority of the voters of every unconfirmed write", () => {
  const { begun, renew, answered, unanswered, promise, untilAsked, hearTwice } = holder();
  answered(begun);
  untilAsked();
  assert.equal(promise("central"), true, "two of three");
  hearTwice("south");
  unanswered();
  assert.deepEqual(renew().record.voters, votersOf(grown));
  unanswered();
  untilAsked();
  assert.equal(promise("central"), false, "two of four, if that write stands");
  assert.equal(promise("east"), true);
});

test("an unconfirmed write's voters count until a write is confirmed, however many attempts follow", () => {
  const both = { ...grown, regions: [...grown.regions, added("north")] };
  const { begun, renew, answered, unanswered, promise, untilAsked, hearTwice } = holder(both);
  answered(begun);
  hearTwice("south");
  hearTwice("north");
  assert.deepEqual(renew().record.voters, votersOf(both));
  unanswered();
  // Without the control store, this agent soon considers both hosts silent.
  let without = 0;
  for (let times = 0; times < 200 && without < 20; times++) {
    if (renew().record.voters?.length === votersOf(plain).length) without++;
    unanswered();
    promise("central");
    promise("east");
  }
  assert.equal(without, 20);
  untilAsked();
  assert.equal(promise("central"), false, "the other three of five may have let another member claim");
  assert.equal(promise("east"), true);
  answered(renew());
  untilAsked();
  assert.equal(promise("central"), true, "two of three again");
});

test("regions renamed together all vote immediately, so that the first writer is not the only voter", () => {
  const renamed = {
    ...plain,
    regions: plain.regions.map((region) => (region.name === "west" ? region : added(`new-${region.name}`))),
  };
  assert.deepEqual(holder(renamed).begun.record.voters, votersOf(renamed));
});
