/** Stale requests, lost request updates and interrupted switchovers; and routing while one data store has no primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/machine/command.ts";
import type { WriteOutcome } from "../../../src/core/machine/event.ts";
import { ownVersionInfo } from "../../../src/core/model/formats.ts";
import {
  type AgentRecord,
  type LeaseRecord,
  type RequestRecord,
  recordKeys,
} from "../../../src/core/model/record.ts";
import { sessionWaitMs } from "../../../src/core/model/session.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent, type ToldAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { agentRecord, leadingInspection, reportOn } from "../parts/member.ts";
import { requestFor } from "../parts/request.ts";

const key = recordKeys.lease(storeName);

/** Runs the agent of the primary pg-west, and collects its timed commands. `answer` chooses the outcome of each write. */
function leadingAgent(agent: ToldAgent, answer: (key: string) => WriteOutcome["kind"] = () => "succeeded") {
  const ordered: { at: number; command: Command }[] = [];
  let revision = 20;
  const outcomeOf = (kind: WriteOutcome["kind"]): WriteOutcome => {
    if (kind === "succeeded") return { kind, revision: ++revision };
    return kind === "unknown" ? { kind, because: "no answer" } : { kind };
  };
  const settle = (commands: readonly Command[]): void => {
    for (const command of commands) {
      ordered.push({ at: agent.at, command });
      if (command.kind === "write")
        settle(
          agent.dispatch({ kind: "write-replied", id: command.id, outcome: outcomeOf(answer(command.key)) }),
        );
    }
  };
  const recordsOf = (room: string) =>
    ordered.flatMap(({ command }) =>
      command.kind === "write" && command.key.startsWith(room) ? [command.record] : [],
    );
  return {
    ordered,
    dispatch: (key: string, record: AgentRecord | LeaseRecord | RequestRecord) =>
      settle(agent.dispatch({ kind: "record-changed", key, revision: ++revision, record })),
    blockFailback: (blocker: string) =>
      settle(agent.dispatch({ kind: "failback-blocked", dataStore: storeName, blocker })),
    begin: () => settle(agent.dispatch({ kind: "store-loaded" })),
    inspect: (times: number, member = "pg-west", seen = leadingInspection()) => {
      for (let n = 0; n < times; n++) settle(agent.inspect(member, seen));
    },
    /** Completes the last member operation. */
    done: (more: { readonly isPartial?: true; readonly sessions?: string } = {}) => {
      const last = ordered.findLast(({ command }) => command.kind === "member")?.command;
      if (last?.kind !== "member") throw new Error("nothing was ordered");
      const outcome = { kind: "succeeded", op: last.op.kind, ...more } as const;
      settle(agent.dispatch({ kind: "member-replied", member: last.member, id: last.id, outcome }));
    },
    ops: () => ordered.flatMap(({ command }) => (command.kind === "member" ? [command.op] : [])),
    answers: () => recordsOf("request/").map((record) => (record as RequestRecord).status),
    request: () => recordsOf("request/").at(-1) as RequestRecord,
    leases: () => recordsOf("lease/") as LeaseRecord[],
  };
}

/** The updates that the recovered primary's agent writes to `request`. */
function answersTo(request: RequestRecord, answer?: (key: string) => WriteOutcome["kind"]) {
  const agent = leadingAgent(startAgent("west"), answer);
  agent.dispatch(key, committedLease);
  agent.begin();
  agent.inspect(5);
  agent.dispatch(recordKeys.request(request.id), request);
  agent.inspect(20);
  return agent.answers();
}

test("a pending approval is refused when the primary recovers, and does not apply to the next failure", () => {
  const { epoch: ifEpoch } = committedLease;
  assert.deepEqual(answersTo(requestFor("approve", null, { ifEpoch })), ["refused"]);
  assert.deepEqual(answersTo(requestFor("allow-data-loss", null, { ifEpoch })), ["refused"]);
});

test("a request update with an unknown outcome is retried until it is confirmed", () => {
  let lost = 3;
  const answers = answersTo(requestFor("switchover", "nowhere"), (to) =>
    to.startsWith("request/") && lost-- > 0 ? "unknown" : "succeeded",
  );
  assert.deepEqual(answers, ["refused", "refused", "refused", "refused"]);
});

test("a switchover whose target took over without all following state fails, unless that was accepted", () => {
  const outcome = (failoverEpoch: number, more: Partial<RequestRecord> = {}) => {
    const agent = leadingAgent(startAgent("west"));
    const request = requestFor("switchover", "west", { status: "running", ...more });
    agent.dispatch(recordKeys.request(request.id), request);
    agent.dispatch(key, { ...committedLease, stateFailovers: { uploads: failoverEpoch } });
    agent.begin();
    agent.inspect(5);
    return [agent.request().status, /uploads may have been lost/.test(agent.request().detail)];
  };
  const { epoch } = committedLease;
  assert.deepEqual(outcome(epoch), ["failed", true]);
  assert.deepEqual(outcome(epoch, { acceptsStateLoss: true }), ["succeeded", true]);
  assert.deepEqual(outcome(epoch - 1), ["succeeded", false]);
});

test("an abandoned switchover is withdrawn, so that edges stop holding writes", () => {
  const agent = leadingAgent(startAgent("west"));
  agent.dispatch(key, { ...committedLease, handover: { to: "pg-east", request: "forgotten" } });
  agent.begin();
  agent.inspect(5);
  assert.equal(agent.leases().at(-1)?.handover, null);
});

/** The primary's agent, resuming a switchover to pg-east that it announced before a crash. */
function changingAgent() {
  const agent = leadingAgent(startAgent("west"));
  const request = requestFor("switchover", "east", { status: "running" });
  agent.dispatch(recordKeys.agent("east"), agentRecord("east"));
  agent.dispatch(recordKeys.request(request.id), request);
  agent.dispatch(key, { ...committedLease, handover: { to: "pg-east", request: request.id } });
  agent.begin();
  agent.inspect(5);
  return agent;
}

test("a switchover that resumes after an agent crash does not wait for edges to log in to the target in advance", () => {
  assert.deepEqual(changingAgent().ops(), [{ kind: "prepare-stop" }]);
});

test("a switchover waits for a long checkpoint, during which the commit quorum is still corrected", () => {
  const agent = changingAgent();
  agent.done({ isPartial: true });
  agent.inspect(2, "pg-west", leadingInspection({ waitsFor: { acknowledgements: 0, standbys: [] } }));
  agent.done({ isPartial: true });
  agent.done();
  assert.deepEqual(
    agent.ops().map(({ kind }) => kind),
    ["prepare-stop", "prepare-stop", "set-quorum", "prepare-stop"],
  );
  assert.deepEqual(agent.answers(), []);
});

test("a switchover is cancelled if its target is lost before the primary stops", () => {
  const agent = changingAgent();
  const { replicas } = leadingInspection();
  const without = leadingInspection({ replicas: replicas.filter(({ member }) => member !== "pg-east") });
  agent.inspect(1, "pg-west", without);
  agent.done();
  agent.inspect(20, "pg-west", without);
  assert.deepEqual(agent.ops(), [{ kind: "prepare-stop" }]);
  assert.equal(agent.leases().at(-1)?.handover, null);
  assert.equal(agent.answers()[0], "failed");
});

/** The primary's agent, with a request to switch over to pg-east, which lags unless its agent has been silent. */
function askedTooEarly(answer?: (key: string) => WriteOutcome["kind"], silentForMs = 0) {
  const told = startAgent("west");
  const agent = leadingAgent(told, answer);
  const request = requestFor("switchover", "east");
  const ahead = 2 ** 25;
  const primary = leadingInspection({ position: ahead, inserted: ahead });
  const inspect = (times: number) => agent.inspect(times, "pg-west", primary);
  const east = (position: number) => {
    const told = (name: string, incarnation: string, position: number) =>
      agent.dispatch(
        recordKeys.agent(name),
        agentRecord(name, { members: { [`pg-${name}`]: reportOn(incarnation, { position }) } }),
      );
    told("east", "e#1", position);
    told("central", "c#1", ahead);
  };
  east(0 < silentForMs ? ahead : 100);
  const heardAt = told.at;
  agent.dispatch(key, committedLease);
  agent.begin();
  inspect(5);
  while (told.at < heardAt + silentForMs) {
    told.wait(20);
    inspect(1);
  }
  agent.dispatch(recordKeys.request(request.id), request);
  inspect(5);
  return { told, agent, inspect, east, ahead };
}

const requestsOf = ({ ordered }: ReturnType<typeof leadingAgent>) =>
  ordered.flatMap(({ command }) =>
    command.kind === "write" && command.key.startsWith("request/") ? [command.record as RequestRecord] : [],
  );

test("a switchover to a lagging standby waits, reports that once, and starts when the standby is ready", () => {
  const { told, agent, inspect, east, ahead } = askedTooEarly();
  const [output, ...more] = requestsOf(agent);
  assert.deepEqual(more, []);
  assert.match(output?.detail ?? "", /pg-east is \d+ bytes behind/);
  assert.match(told.holding, /the switchover waits: pg-east is \d+ bytes behind/);
  east(ahead);
  inspect(2);
  assert.deepEqual(agent.answers(), ["pending", "running"]);
});

test("a switchover waits for a restarting agent that would count as silent before the handover", () => {
  const { silentMs } = startAgent("west").state.timing;
  const { agent, inspect, east, ahead } = askedTooEarly(undefined, 0.7 * silentMs);
  assert.deepEqual(agent.answers(), ["pending"]);
  east(ahead);
  inspect(2);
  assert.deepEqual(agent.answers(), ["pending", "running"]);
});

test("a switchover waits for a restarted agent whose first heartbeat has no report on its member", () => {
  const { agent, inspect, east, ahead } = askedTooEarly();
  agent.dispatch(recordKeys.agent("east"), agentRecord("east", { members: {} }));
  inspect(2);
  east(ahead);
  inspect(2);
  assert.deepEqual(agent.answers(), ["pending", "running"]);
});

test("a switchover that is cancelled before the store has confirmed its start reports why it was cancelled", () => {
  let isConfirmed = true;
  const { agent, inspect, east, ahead } = askedTooEarly((to) =>
    to.startsWith("request/") && !isConfirmed ? "unknown" : "succeeded",
  );
  isConfirmed = false;
  east(ahead);
  inspect(2);
  const started = agent.request();
  const alone = leadingInspection({ replicas: [] });
  agent.inspect(1, "pg-west", alone);
  agent.done();
  agent.inspect(2, "pg-west", alone);
  isConfirmed = true;
  agent.dispatch(recordKeys.request(started.id), started);
  agent.inspect(2, "pg-west", alone);
  assert.deepEqual([started.status, agent.request().status], ["running", "failed"]);
  assert.match(agent.request().detail, /pg-east does not stream any more/);
});

test("a waiting switchover does not run in a later epoch", () => {
  assert.equal(requestsOf(askedTooEarly().agent)[0]?.ifEpoch, committedLease.epoch);
});

test("a switchover is refused after waiting for a minute", () => {
  const { told, agent, inspect, east } = askedTooEarly();
  const from = told.at;
  while (agent.answers().length < 2 && told.at < from + 70_000) {
    told.wait(200);
    east(100);
    inspect(1);
  }
  assert.deepEqual(agent.answers(), ["pending", "refused"]);
  assert.ok(from + 59_000 < told.at);
});

test("a data store with a dead primary does not block routing to another data store's new primary", () => {
  const plain = topologyOf(plainShape);
  const [first] = plain.dataStores;
  assert.ok(first);
  // A second data store in the same regions, with its primary in pg-east's region.
  const members = first.members.map((member) => ({ ...member, name: `${member.name}-2` }));
  const second = { ...first, name: "second-db", members };
  const told = startAgent("east", plainShape, { ...plain, dataStores: [first, second] });
  const agent = leadingAgent(told);
  agent.dispatch(key, committedLease);
  agent.dispatch(recordKeys.lease(second.name), { ...committedLease, holder: "pg-east-2" });
  agent.begin();
  const { leaseMs } = plain.profile;
  while (told.at < 4 * leaseMs) agent.inspect(1, "pg-east-2");
  const published = agent.ordered.find(({ command }) => command.kind === "publish");
  assert.ok(published && leaseMs < published.at, "its table is published once the first lease has expired");
});

/** Runs a switchover until the primary stops, while the gate names a session to the operations in `namedTo`. */
function switchOverWith(sessions: RequestRecord["sessions"], namedTo: readonly string[]) {
  const agent = leadingAgent(startAgent("west"));
  const request = requestFor("switchover", "east", { sessions });
  agent.dispatch(key, committedLease);
  agent.begin();
  agent.inspect(5);
  let completed = 0;
  let checks = 0;
  for (let round = 0; round < 100 && agent.ops().at(-1)?.kind !== "stop-in-order"; round++) {
    agent.dispatch(
      recordKeys.agent("east"),
      agentRecord("east", { beat: round, members: { "pg-east": reportOn("e#1") } }),
    );
    if (round === 1) agent.dispatch(recordKeys.request(request.id), request);
    agent.inspect(1);
    const op = agent.ops()[completed];
    if (op === undefined || op.kind === "stop-in-order") continue;
    completed++;
    const isCheck = op.kind === "prepare-stop" && op.unlessSessions !== undefined;
    if (isCheck) {
      checks++;
      assert.ok(
        agent.leases().every(({ handover }) => handover === null),
        "traffic is not held yet",
      );
    }
    agent.done(namedTo.includes(isCheck ? "check" : op.kind) ? { sessions: "PID 7" } : {});
  }
  const { status, interrupted } = agent.request();
  return { waited: 1 < checks, status, interrupted, lastOp: agent.ops().at(-1)?.kind };
}

test("SESSIONWAIT-1: a switchover waits a bounded time for busy sessions, and then names those that it interrupts", () => {
  assert.deepEqual(switchOverWith({ waitMs: 1500 }, ["check", "drain"]), {
    waited: true,
    status: "running",
    interrupted: "PID 7",
    lastOp: "stop-in-order",
  });
});

test("a switchover that must keep its sessions never stops the primary while one is at risk", () => {
  const policy = { waitMs: 1500, keep: true };
  assert.partialDeepStrictEqual(switchOverWith(policy, ["check"]), {
    waited: true,
    status: "refused",
    lastOp: "prepare-stop",
  });
  assert.partialDeepStrictEqual(switchOverWith(policy, ["drain"]), { status: "failed", lastOp: "drain" });
  assert.partialDeepStrictEqual(switchOverWith(policy, []), { waited: false, lastOp: "stop-in-order" });
});

test("SESSIONWAIT-2: a restart after a package update waits until the primary has no long SQL", () => {
  const agent = leadingAgent(startAgent("west"));
  const restart = { members: ["pg-west"], done: [], turn: { member: "pg-west", how: "in-place" } } as const;
  const request = requestFor("restart", null, { id: "package-update-1", status: "running", restart });
  agent.dispatch(key, committedLease);
  agent.dispatch(recordKeys.request(request.id), request);
  agent.begin();
  agent.inspect(10, "pg-west", leadingInspection({ sessionWork: "PID 7" }));
  assert.equal(agent.ops().length, 0);
  agent.inspect(3);
  assert.deepEqual(agent.ops(), [{ kind: "prepare-stop", unlessSessions: "work" }]);
});

test("SESSIONWAIT-2: an automatic failback waits beyond a switchover's limit, and begins when the long SQL has finished", () => {
  const topology = topologyOf({ ...plainShape, failsBack: true });
  const dataStores = topology.dataStores.map((store) => ({ ...store, members: store.members.toReversed() }));
  const machine = startAgent("west", plainShape, { ...topology, dataStores, services: [] }, ownVersionInfo);
  const agent = leadingAgent(machine);
  agent.dispatch(key, committedLease);
  agent.begin();
  const runFor = (spanMs: number, seen = leadingInspection()) => {
    for (const until = machine.at + spanMs; machine.at < until; machine.wait(100)) {
      for (const region of ["central", "east"]) {
        const members = { [`pg-${region}`]: reportOn(`${region[0]}#1`) };
        const report = { beat: machine.at, members, topology: topology.digest, reads: ownVersionInfo.reads };
        agent.dispatch(recordKeys.agent(region), agentRecord(region, report));
      }
      agent.inspect(1, "pg-west", seen);
    }
  };
  runFor(topology.failback.stableForMs + sessionWaitMs + 1000, leadingInspection({ sessionWork: "PID 7" }));
  assert.deepEqual([agent.answers(), agent.ops()], [[], []]);
  assert.match(machine.holding, /PID 7/);
  // FAILBACK-4
  agent.blockFailback("restore of orders");
  runFor(500);
  assert.deepEqual([agent.answers(), agent.ops()], [[], []]);
  agent.blockFailback("");
  runFor(500);
  assert.partialDeepStrictEqual(agent.request(), { kind: "failback", toRegion: "east", status: "running" });
  assert.partialDeepStrictEqual(agent.ops(), [{ kind: "prepare-stop", unlessSessions: "work" }]);
});

test("FAILBACK-2: an automatic failback waits while a primary-only service is down in the target's region", () => {
  const topology = topologyOf({ ...plainShape, failsBack: true });
  const dataStores = topology.dataStores.map((store) => ({ ...store, members: store.members.toReversed() }));
  const balance = {
    regions: "primary-only",
    pick: "weight",
    overprovisioning: 1.4,
    panicBelow: 0.5,
  } as const;
  const services = topology.services.map((service) => ({ ...service, traffic: { balance } }));
  const failback = { ...topology.failback, stableForMs: 1000 };
  const changed = { ...topology, dataStores, services, failback };
  const machine = startAgent("west", plainShape, changed, ownVersionInfo);
  const agent = leadingAgent(machine);
  agent.dispatch(key, committedLease);
  agent.begin();
  const answersWhile = (health: "up" | "down") => {
    for (const until = machine.at + 3000; machine.at < until; machine.wait(100)) {
      for (const region of ["central", "east"]) {
        const members = { [`pg-${region}`]: reportOn(`${region[0]}#1`) };
        const report = { beat: machine.at, members, topology: topology.digest, reads: ownVersionInfo.reads };
        const sees = { "orders/east": health };
        agent.dispatch(recordKeys.agent(region), agentRecord(region, { ...report, sees }));
      }
      agent.inspect(1);
    }
    return agent.answers();
  };
  assert.deepEqual(answersWhile("down"), []);
  assert.equal(answersWhile("up")[0], "running");
});

test("a switchover that is cancelled while it moves following state ends at once, which releases the clients", () => {
  const topology = topologyOf(plainShape);
  const followingState = [{ name: "uploads", maxLagMs: 30_000, syncTimeoutMs: 20_000 }];
  const dataStores = topology.dataStores.map((store) => ({ ...store, followingState }));
  const agent = leadingAgent(startAgent("west", plainShape, { ...topology, dataStores }));
  const request = requestFor("switchover", "east", { status: "running" });
  agent.dispatch(recordKeys.agent("east"), agentRecord("east"));
  agent.dispatch(recordKeys.request(request.id), request);
  agent.dispatch(key, { ...committedLease, handover: { to: "pg-east", request: request.id } });
  agent.begin();
  agent.inspect(5);
  agent.done();
  agent.inspect(2);
  assert.deepEqual(agent.answers(), []);
  agent.dispatch(recordKeys.request(request.id), { ...request, cancelledBy: "ana" });
  agent.inspect(2);
  assert.match(agent.request()?.detail ?? "", /^state failed: cancelled by ana/);
  assert.equal(agent.leases().at(-1)?.handover, null);
});
