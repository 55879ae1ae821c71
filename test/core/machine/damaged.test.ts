/** A standby with checksum failures leaves the commit quorum, is not promoted, and is reseeded on request. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/machine/command.ts";
import type { AgentEventBody } from "../../../src/core/machine/event.ts";
import {
  type AgentRecord,
  type LeaseRecord,
  type MemberReport,
  type RequestRecord,
  recordKeys,
} from "../../../src/core/model/record.ts";
import { plainShape, storeName } from "../../../src/sim/shapes.ts";
import { startAgent, type ToldAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { agentRecord, inspectionOf, reportOn } from "../parts/member.ts";
import { requestFor } from "../parts/request.ts";

const damaged = { failures: 2, since: 0 };
const leaseKey = recordKeys.lease(storeName);

const wish = requestFor("reseed", "central");

/** Starts an agent whose writes all succeed, and collects its commands. */
function startWriter(
  self: string,
  lease: LeaseRecord = committedLease,
  shape = plainShape,
): {
  readonly agent: ToldAgent;
  readonly said: Command[];
  dispatch(body: AgentEventBody): void;
} {
  const agent = startAgent(self, shape);
  const said: Command[] = [];
  let revision = 100;
  const dispatch = (body: AgentEventBody): void => {
    for (const command of agent.dispatch(body)) {
      said.push(command);
      if (command.kind === "write")
        dispatch({
          kind: "write-replied",
          id: command.id,
          outcome: { kind: "succeeded", revision: ++revision },
        });
      if (command.kind === "member" && command.op.kind === "set-quorum")
        dispatch({
          kind: "member-replied",
          member: command.member,
          id: command.id,
          outcome: { kind: "succeeded", op: "set-quorum" },
        });
    }
  };
  dispatch({ kind: "record-changed", key: leaseKey, revision: 9, record: lease });
  return { agent, said, dispatch };
}

/** The last set that the primary's agent publishes, given the reports of its two standbys. */
function publishedWith(
  central: Partial<MemberReport>,
  east: Partial<MemberReport>,
  shape = plainShape,
  wishes: readonly RequestRecord[] = [],
): LeaseRecord["durable"] {
  const { agent, said, dispatch } = startWriter("west", committedLease, shape);
  for (const record of wishes)
    dispatch({ kind: "record-changed", key: recordKeys.request(record.id), revision: 7, record });
  for (const [region, report] of [
    ["central", reportOn("c#1", central)],
    ["east", reportOn("e#1", east)],
  ] as const) {
    const record = agentRecord(region, { members: { [`pg-${region}`]: report } });
    dispatch({ kind: "record-changed", key: recordKeys.agent(region), revision: 8, record });
  }
  dispatch({ kind: "store-loaded" });
  const replicas = ["pg-central", "pg-east"].map((member) => ({ member, streaming: true, flushed: 100 }));
  const observation = inspectionOf("w#1", { state: "primary", streaming: false, replicas });
  const quorum = () =>
    said.findLast((command) => command.kind === "member" && command.op.kind === "set-quorum");
  for (let look = 0; look < 20; look++) {
    const order = quorum();
    const waitsFor =
      order?.kind === "member" && order.op.kind === "set-quorum"
        ? { acknowledgements: order.op.acknowledgements, standbys: order.op.standbys }
        : { acknowledgements: 1, standbys: ["pg-central", "pg-east"] };
    dispatch({
      kind: "member-inspected",
      member: "pg-west",
      startedAt: agent.at + 5,
      seen: { ...observation, waitsFor },
    });
  }
  const written = said.flatMap((command) =>
    command.kind === "write" && command.key === leaseKey ? (command.record as LeaseRecord) : [],
  );
  return (written.at(-1) ?? committedLease).durable;
}

const names = ({ standbys }: LeaseRecord["durable"]) => standbys.map((copy) => copy.member);

test("a corrupt standby leaves the commit quorum, even though it streams", () => {
  assert.deepEqual(names(publishedWith({}, {})), ["pg-central", "pg-east"]);
  const durable = publishedWith({ damaged }, {});
  assert.deepEqual(names(durable), ["pg-east"]);
  assert.equal(durable.acknowledgements, 1);
});

test("a corrupt standby stays in the commit quorum if too few are intact", () => {
  const all = publishedWith({ damaged }, { damaged });
  assert.deepEqual([all.acknowledgements, names(all)], [1, ["pg-central", "pg-east"]]);
  const two = publishedWith({ damaged }, {}, { ...plainShape, acknowledgements: 2 });
  assert.deepEqual([two.acknowledgements, names(two)], [2, ["pg-east", "pg-central"]]);
});

test("a reseed request unpublishes its target, even the last standby, and no other (PROOF-1)", () => {
  const durable = publishedWith({ damaged }, { damaged }, plainShape, [wish]);
  assert.deepEqual(names(durable), ["pg-east"]);
  assert.deepEqual(names(publishedWith({}, {}, plainShape, [wish])), ["pg-central", "pg-east"]);
  const answered = { ...wish, status: "failed" } as const;
  assert.deepEqual(names(publishedWith({ damaged }, { damaged }, plainShape, [answered])), [
    "pg-central",
    "pg-east",
  ]);
});

test("an asynchronous RPO counts corrupt standbys only if there is no intact one", () => {
  const shape = { ...plainShape, replication: "asynchronous", acknowledgements: 0, rpoMs: 1000 } as const;
  assert.deepEqual(names(publishedWith({ damaged }, {}, shape)), ["pg-east"]);
  assert.deepEqual(names(publishedWith({ damaged }, { damaged }, shape)), ["pg-central", "pg-east"]);
  // Writes would be held until it is back.
  assert.deepEqual(names(publishedWith({ damaged }, { epoch: 2 }, shape)), ["pg-east", "pg-central"]);
});

/** The initial quorum of pg-central after pg-west has shut down cleanly, with intact or corrupt standbys. */
function companionsWith(
  west: Partial<MemberReport>,
  east: Partial<MemberReport>,
): readonly string[] | undefined {
  const durable = { ...committedLease.durable, final: true };
  const { agent, said, dispatch } = startWriter("central", { ...committedLease, phase: "vacant", durable });
  for (const [region, report] of [
    ["west", reportOn("w#1", { state: "stopped", streaming: false, ...west })],
    ["east", reportOn("e#1", east)],
  ] as const) {
    const record = agentRecord(region, { members: { [`pg-${region}`]: report } });
    dispatch({ kind: "record-changed", key: recordKeys.agent(region), revision: 8, record });
  }
  dispatch({ kind: "store-loaded" });
  for (let look = 0; look < 2; look++)
    dispatch({
      kind: "member-inspected",
      member: "pg-central",
      startedAt: agent.at,
      seen: inspectionOf("c#1"),
    });
  const promote = said.find((command) => command.kind === "member" && command.op.kind === "promote");
  return promote?.kind === "member" && promote.op.kind === "promote" ? promote.op.standbys : undefined;
}

test("a new primary waits for a corrupt standby only if there is no other", () => {
  assert.deepEqual(companionsWith({}, {}), ["pg-east", "pg-west"]);
  assert.deepEqual(companionsWith({}, { damaged }), ["pg-west"]);
  assert.deepEqual(companionsWith({ damaged }, {}), ["pg-east"]);
  assert.deepEqual(companionsWith({ damaged }, { damaged }), ["pg-east", "pg-west"]);
});

const withoutCentral: LeaseRecord = {
  ...committedLease,
  durable: {
    ...committedLease.durable,
    standbys: committedLease.durable.standbys.filter(({ member }) => member !== "pg-central"),
  },
};

/** Starts pg-central's agent with the given member state and a request. */
function asked(
  own: { damaged?: typeof damaged },
  request: Partial<RequestRecord> = {},
  lease: LeaseRecord = withoutCentral,
) {
  const writer = startWriter("central", lease);
  const { agent, said, dispatch } = writer;
  const west = reportOn("w#1", { state: "primary" });
  const record = agentRecord("west", { members: { "pg-west": west } });
  dispatch({ kind: "record-changed", key: recordKeys.agent("west"), revision: 8, record });
  dispatch({ kind: "store-loaded" });
  const inspect = () =>
    dispatch({
      kind: "member-inspected",
      member: "pg-central",
      startedAt: agent.at,
      seen: inspectionOf("c#1", own),
    });
  inspect();
  const key = recordKeys.request(wish.id);
  dispatch({ kind: "record-changed", key, revision: 50, record: { ...wish, ...request } });
  inspect();
  const rejoins = said.filter((command) => command.kind === "member" && command.op.kind === "rejoin");
  const answers = () =>
    said.flatMap((command) =>
      command.kind === "write" && command.key === key ? (command.record as RequestRecord) : [],
    );
  return { ...writer, inspect, rejoins, answers };
}

test("the standby's agent reseeds it once, and then completes the request", () => {
  const { rejoins, answers, dispatch } = asked({ damaged });
  assert.equal(rejoins.length, 1);
  const [rejoin] = rejoins;
  assert.ok(rejoin?.kind === "member" && rejoin.op.kind === "rejoin");
  assert.equal(rejoin.op.reseed, "r1");
  assert.equal(rejoin.op.upstream.member, "pg-west");
  assert.deepEqual(answers(), []);
  dispatch({
    kind: "member-replied",
    member: "pg-central",
    id: rejoin.id,
    outcome: { kind: "succeeded", op: "rejoin", incarnation: "c#2" },
  });
  assert.deepEqual(
    answers().map(({ status }) => status),
    ["succeeded"],
  );
});

test("a reseed waits until the primary has unpublished the standby (PROOF-1)", () => {
  const { said, dispatch, inspect, rejoins, answers } = asked({ damaged }, {}, committedLease);
  assert.deepEqual([rejoins.length, answers().length], [0, 0]);
  dispatch({
    kind: "record-changed",
    key: leaseKey,
    revision: 60,
    record: { ...withoutCentral, renewal: 8 },
  });
  inspect();
  assert.ok(said.some((command) => command.kind === "member" && command.op.kind === "rejoin"));
});

test("a reseed that has waited can no longer be cancelled when it begins", () => {
  const { said, inspect, answers } = asked({ damaged }, { isWaiting: true, detail: "waits: no stream" });
  inspect();
  assert.deepEqual(answers(), [wish]);
  const written = said.findIndex((command) => command.kind === "write" && command.record === answers()[0]);
  assert.ok(written < said.findIndex((command) => command.kind === "member" && command.op.kind === "rejoin"));
});

test("a failed reseed fails its request, and is not retried", () => {
  const { rejoins, answers, dispatch, inspect, said } = asked({ damaged });
  const [rejoin] = rejoins;
  assert.ok(rejoin?.kind === "member");
  const outcome = { kind: "failed", op: "rejoin", because: "no room" } as const;
  dispatch({ kind: "member-replied", member: "pg-central", id: rejoin.id, outcome });
  for (let round = 0; round < 100; round++) inspect();
  assert.deepEqual(
    answers().map(({ status, detail }) => [status, detail]),
    [["failed", "no room"]],
  );
  assert.equal(said.filter((command) => command.kind === "member" && command.op.kind === "rejoin").length, 1);
});

test("an agent ignores another region's reseed request, and does not reseed an intact standby", () => {
  const another = asked({ damaged }, { toRegion: "east" });
  assert.deepEqual([another.rejoins.length, another.answers().length], [0, 0]);
  const whole = asked({});
  assert.equal(whole.rejoins.length, 0);
  assert.deepEqual(
    whole.answers().map(({ status }) => status),
    ["refused"],
  );
});

test("corruption is reported to the other agents", () => {
  const { said } = asked({ damaged });
  const reported = said.findLast(
    (command) => command.kind === "write" && command.key === recordKeys.agent("central"),
  );
  const record = reported?.kind === "write" ? (reported.record as AgentRecord) : undefined;
  assert.deepEqual(record?.members["pg-central"]?.damaged, damaged);
});

test("corruption is logged once, also after a restart of the agent", () => {
  const { said, inspect } = asked({ damaged });
  inspect();
  const alarms = said.filter((command) => command.kind === "note" && command.level === "alarm");
  assert.equal(alarms.length, 1);
  assert.match(alarms[0]?.kind === "note" ? alarms[0].text : "", /the data of pg-central is damaged/);
});

test("the primary's agent handles reseed requests only for its own region and for regions without a member", () => {
  const { agent, said, dispatch } = startWriter("west");
  const quiet = { acknowledgements: 1, standbys: ["pg-central", "pg-east"] };
  const seen = inspectionOf("w#1", { state: "primary", streaming: false, waitsFor: quiet, damaged });
  dispatch({ kind: "store-loaded" });
  for (const [index, toRegion] of ["west", "north", "central"].entries()) {
    const record = { ...wish, id: toRegion, toRegion };
    dispatch({ kind: "record-changed", key: recordKeys.request(toRegion), revision: 50 + index, record });
  }
  dispatch({ kind: "member-inspected", member: "pg-west", startedAt: agent.at, seen });
  const answers = said.flatMap((command) => {
    const record = command.kind === "write" ? (command.record as RequestRecord) : null;
    return record?.kind === "reseed" ? [[record.id, record.status]] : [];
  });
  assert.deepEqual(answers, [
    ["west", "refused"],
    ["north", "refused"],
  ]);
});
