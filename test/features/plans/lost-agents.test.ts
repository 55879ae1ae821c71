/**
 * Runs that other agents started, on a manual clock: detecting lost agents, and starting plans automatically.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { digest } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { PlanStep } from "../../../src/core/model/plan.ts";
import type { Run } from "../../../src/core/model/run.ts";
import type { DuePlan } from "../../../src/features/plans/after-failover.ts";
import { type Runs, startRuns } from "../../../src/features/plans/controller.ts";
import { runText } from "../../../src/features/plans/record.ts";
import type { CasOutcome, StoredRecord } from "../../../src/ports/store.ts";
import type { Ports } from "../../../src/runtime/runtime.ts";
import { eventually } from "../../eventually.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { seen } from "./decisions/seen.ts";

type Options = Parameters<typeof startRuns>[1];
type Agent = Runs & Pick<ReturnType<typeof manualRuntime>, "hear" | "look">;

const seal: Options["seal"] = {
  sign: (text) => ({ keyId: "k", signature: digest(text) }),
  verify: (text, _keyId, signature) => signature === digest(text),
};
const soon = () => AbortSignal.timeout(5000);
const stop: PlanStep = {
  id: "stop",
  after: [],
  act: { kind: "command", run: "stop", region: null, repeatable: false },
};

class World {
  now = 1_000_000;
  isStoreLost = false;
  isDiskHung = false;
  readonly records = new Map<string, StoredRecord>();
  readonly happened: string[] = [];
  #marks: Readonly<Record<string, number>> = {};
  /** On the disk that all agents of this test share. */
  readonly marks = {
    read: () => this.#marks,
    keep: async (marks: Readonly<Record<string, number>>) => {
      this.#marks = marks;
    },
  };
  readonly agents: Record<string, { record: { boot: string }; seenAt: number }> = {};
  #revision = 0;

  /** `silentMs`: as in the profile `cautious`. `marks`: for a host with its own disk. */
  agent(region: string, due: readonly DuePlan[] = [], marks = this.marks): Agent {
    const state = () => ({
      topology: { regions: [] },
      agents: this.agents,
      timing: { silentMs: 22_500 },
      requests: {},
      dataStores: {},
    });
    const store = {
      compareAndSwap: async (...given: Parameters<World["swap"]>) => this.swap(...given),
      list: async () => ({ records: [...this.records.values()], revision: this.#revision }),
    };
    const clock = { ...systemClock, now: () => this.now, wall: () => this.now };
    const runtime = manualRuntime({ clock, store } as unknown as Ports);
    const runs = startRuns(runtime, {
      region,
      boot: "1",
      due: () => due,
      digest,
      seal,
      marks,
      view: () => ({ ...seen({}), isStoreLost: this.isStoreLost }),
      state,
      measurements: { whyNot: () => "", isUnattainable: () => false },
      expand: (name: string) => ({ name, region: "west", effects: [], steps: [stop] }),
      note: () => (this.isDiskHung ? new Promise(() => undefined) : Promise.resolve()),
      commands: {
        whyNotAllowed: () => "",
        run: async (name: string) => {
          this.happened.push(name);
          return { kind: "done", because: "" };
        },
      },
    } as unknown as Options);
    return { ...runs, hear: runtime.hear, look: runtime.look };
  }

  beat(region: string): void {
    this.agents[region] = { record: { boot: "1" }, seenAt: this.now };
  }

  swap(key: string, expect: number, value: string | null): CasOutcome {
    const current = this.records.get(key) ?? null;
    if ((current?.revision ?? 0) !== expect) return { kind: "conflict", current };
    this.#revision++;
    if (value === null) this.records.delete(key);
    else this.records.set(key, { key, value, revision: this.#revision });
    return { kind: "succeeded", revision: this.#revision };
  }
}

const begun: Run = {
  schema: 1,
  id: "west.1",
  request: "a",
  writes: 3,
  plan: "leave west",
  region: "west",
  now: "planned",
  by: "lead",
  why: "",
  at: 1,
  steps: [stop],
  answers: [],
  isBack: false,
  ended: null,
  progress: { stop: { state: "begun", by: "east/1", tries: 1, at: 1, because: "" } },
};

test("no agent is presumed dead between two heartbeats, or while the control store is unreachable", async () => {
  const world = new World();
  world.swap("run/west.1", 0, runText(begun, seal));
  world.beat("east");
  world.beat("central");
  const central = world.agent("central");
  for (const record of world.records.values()) central.hear(record);
  const questionAfter = async (ms: number) => {
    world.now += ms;
    await central.look();
    return central.all()[0]?.progress.stop?.question;
  };
  assert.equal(await questionAfter(10_000), undefined, "the profile has pauses of that length");
  world.isStoreLost = true;
  assert.equal(await questionAfter(20_000), undefined);
  world.isStoreLost = false;
  assert.equal(
    await questionAfter(300),
    undefined,
    "the store is back, and the others' heartbeats come next",
  );
  assert.equal(await questionAfter(30_000), "unknown");
});

test("an agent starts no step before its heartbeat is published, or while it is paused", async () => {
  const world = new World();
  const central = world.agent("central");
  assert.equal(
    (await central.start("west.1", { plan: "leave west", by: "lead", why: "" }, soon())).kind,
    "taken",
  );
  await central.look();
  assert.deepEqual(world.happened, []);
  world.beat("central");
  central.pause(true);
  await central.look();
  assert.deepEqual(world.happened, [], "another agent takes its place");
  central.pause(false);
  await central.look();
  assert.deepEqual(world.happened, ["stop"]);
});

test("agents that see the loss of different data stores start one run, and never another for the same loss", async () => {
  const world = new World();
  const lost = (incident: string): DuePlan => ({
    plan: "lose west",
    region: "west",
    incident,
    since: world.now,
  });
  const [central, east] = [world.agent("central", [lost("a-4")]), world.agent("east", [lost("b-7")])];
  world.beat("central");
  world.beat("east");
  await Promise.all([central.look(), east.look()]);
  assert.equal(world.records.size, 1);
  await new Promise((resolve) => setImmediate(resolve));
  await central.look();
  assert.deepEqual(world.happened, ["stop"]);
  // Enough runs to evict the first one.
  for (let count = 0; count < 55; count++) {
    world.now += 1000;
    world.beat("central");
    await central.start(`west.x${count}`, { plan: `deploy ${count}`, by: "lead", why: "" }, soon());
    for (let looks = 0; looks < 3; looks++) {
      await central.look();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
  assert.equal(world.happened.length, 56);
  assert.equal(central.all().filter(({ by }) => by === "holdfast").length, 0);
});

test("an agent prunes other agents' old runs, but keeps open ones", async () => {
  const world = new World();
  const central = world.agent("central");
  const open: Run = { ...begun, id: "west.open", at: 0 };
  central.hear({ key: "run/west.open", value: runText(open, seal), revision: 1 });
  for (let at = 1; at <= 150; at++) {
    const run: Run = { ...begun, id: `west.${at}`, at, ended: { how: "done", at, because: "" } };
    central.hear({ key: `run/${run.id}`, value: runText(run, seal), revision: at + 1 });
  }
  await central.look();
  assert.deepEqual([central.all().length, central.all().at(-1)?.id], [101, "west.open"]);
});

test("of two simultaneous starts of one plan on two agents, one is rejected as already running", async () => {
  const world = new World();
  const agents = [world.agent("central"), world.agent("east")];
  const start = (agent: Agent, request: string) =>
    agent.start(request, { plan: "leave west", by: request, why: "" }, soon());
  const both = await Promise.all(agents.map((agent, at) => start(agent, `person ${at}`)));
  assert.deepEqual(both.map(({ kind }) => kind).sort(), ["refused", "taken"]);
  const refused = both.find((one) => one.kind === "refused");
  assert.match(JSON.stringify(refused), /leave west is in progress since/);
  assert.equal(world.records.size, 1);
  const again = await Promise.all(agents.map((agent) => start(agent, "person 0")));
  assert.deepEqual(
    again.map(({ kind }) => kind),
    ["taken", "taken"],
    "a request that is repeated at another agent is the same run",
  );
  // The run finishes, and the plan can be started again.
  world.beat("central");
  for (let looks = 0; looks < 3; looks++) {
    await agents[0]?.look();
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.equal((await start(agents[0] as Agent, "person 3")).kind, "taken");
  assert.equal(world.records.size, 2);
});

test("an agent that has not yet seen another agent's new run starts no duplicate", async () => {
  const world = new World();
  const start = (region: string, request: string) =>
    world.agent(region).start(request, { plan: "leave west", by: "holdfast", why: "" }, soon());
  assert.equal((await start("central", "the loss")).kind, "taken");
  assert.equal((await start("east", "the loss")).kind, "taken");
  assert.equal((await start("north", "another wish")).kind, "refused");
  assert.equal(world.records.size, 1);
});

test("replaying an old signed record repeats no step, even after an agent restart", async () => {
  const world = new World();
  const central = world.agent("central");
  world.beat("central");
  await central.start("a", { plan: "leave west", by: "lead", why: "" }, soon());
  const [first] = [...world.records.values()] as [StoredRecord];
  const look = async (agent: Agent) => {
    for (let looks = 0; looks < 4; looks++) {
      await agent.look();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await look(central);
  const last = world.records.get(first.key) as StoredRecord;
  assert.deepEqual([world.happened, central.all()[0]?.ended?.how], [["stop"], "done"]);

  world.swap(first.key, last.revision, first.value);
  const replayed = world.records.get(first.key) as StoredRecord;
  const restarted = world.agent("central");
  restarted.hear(replayed);
  await look(restarted);
  assert.deepEqual(world.happened, ["stop"]);
  central.hear(replayed);
  await look(central);
  assert.deepEqual(world.happened, ["stop"]);
  restarted.hear(world.records.get(first.key) as StoredRecord);
  assert.equal(restarted.all()[0]?.ended?.how, "done", "who knows better has written it again");
});

test("a plan can start again after the control store has lost runs that the hosts still remember", async () => {
  const world = new World();
  const central = world.agent("central");
  const carryOut = async (agent: Agent, plan: string) => {
    world.now += 1000;
    world.beat("central");
    const before = world.happened.length;
    const begun = await agent.start(`${plan} at ${world.now}`, { plan, by: "lead", why: "" }, soon());
    for (let looks = 0; looks < 4; looks++) {
      await agent.look();
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.deepEqual([plan, begun.kind, world.happened.length - before], [plan, "taken", 1]);
  };
  for (let count = 0; count < 3; count++) await carryOut(central, "leave west");
  for (let count = 0; count < 55; count++) await carryOut(central, `deploy ${count}`);
  await carryOut(central, "leave west");
  world.records.clear();
  await carryOut(world.agent("central"), "leave west");
});

test("a plan started on a host that lost its disk is continued by hosts that remember earlier runs", async () => {
  const world = new World();
  const known = world.agent("central");
  const carryOut = async (plan: string) => {
    world.now += 1000;
    world.beat("central");
    await known.start(`${plan} at ${world.now}`, { plan, by: "lead", why: "" }, soon());
    for (let looks = 0; looks < 4; looks++) {
      await known.look();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await carryOut("leave west");
  for (let count = 0; count < 55; count++) await carryOut(`deploy ${count}`);
  const before = world.happened.length;
  world.now += 1000;
  const replaced = world.agent("east", [], { read: () => ({}), keep: async () => undefined });
  for (const record of world.records.values()) replaced.hear(record);
  const body = { plan: "leave west", by: "lead", why: "" };
  const [begun, other] = await Promise.all([
    replaced.start("b", body, soon()),
    known.start("c", body, soon()),
  ]);
  assert.deepEqual([begun.kind, other.kind].sort(), ["refused", "taken"], "a plan has one open run");
  for (const central of [known, world.agent("central")]) {
    for (const record of world.records.values()) central.hear(record);
    world.beat("central");
    for (let looks = 0; looks < 4; looks++) {
      await central.look();
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.equal(central.all()[0]?.ended?.how, "done", JSON.stringify(central.all()[0]));
  }
  assert.equal(world.happened.length, before + 1);
});

test("a step's outcome is published even if its agent's disk hangs", async () => {
  const world = new World();
  world.isDiskHung = true;
  world.beat("central");
  const central = world.agent("central");
  await central.start("a", { plan: "leave west", by: "lead", why: "" }, soon());
  await central.look();
  await eventually("it is reported", 10_000, async () => {
    await central.look();
    return central.all()[0]?.progress.stop?.state === "done";
  });
  assert.deepEqual(world.happened, ["stop"]);
});
