/** Three agents execute a run through a real control store, and are killed in the middle of its steps. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { digest, recordSignerOf, SecretsDirectory, systemClock } from "../../../src/adapters/adapters.ts";
import type { AgentState } from "../../../src/core/machine/state.ts";
import type { Run } from "../../../src/core/model/run.ts";
import type { RequestBody } from "../../../src/core/model/status.ts";
import type { DuePlan } from "../../../src/features/plans/after-failover.ts";
import { type Runs, startRuns } from "../../../src/features/plans/controller.ts";
import type { ExpandedPlan } from "../../../src/features/plans/decisions/expand.ts";
import { unmetReason } from "../../../src/features/plans/decisions/measure.ts";
import { inSequence } from "../../../src/features/plans/decisions/region-plans.ts";
import { readRun, runText } from "../../../src/features/plans/record.ts";
import type { CommandOutcome } from "../../../src/ports/host-commands.ts";
import type { Store } from "../../../src/ports/store.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { eventually } from "../../eventually.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { openSharedStore } from "../auth/region.ts";
import { type Seen, seen } from "./decisions/seen.ts";

const root = temporaryDirectory();
const seal = recordSignerOf(new SecretsDirectory(join(root, "secrets")));
const soon = () => AbortSignal.timeout(5000);
let store: Store;

before(async () => {
  store = await openSharedStore(root);
});
after(() => store.close());

const plan: ExpandedPlan = {
  name: "leave west",
  region: "west",
  effects: [],
  steps: inSequence([
    { id: "stop", act: { kind: "command", run: "stop", region: null, repeatable: false } },
    { id: "requests", act: { kind: "drain", region: "west" } },
    { id: "data", act: { kind: "switchover", dataStore: storeName, from: "west", toRegion: null } },
    { id: "scale", act: { kind: "command", run: "scale", region: null, repeatable: true } },
    { id: "served", act: { kind: "wait", for: { kind: "served" } } },
  ]),
};

const noMarks = { read: () => ({}), keep: async () => undefined };

/** The installation that the agents' actions change, which they share like the store. */
class World {
  sights: Seen = {};
  readonly boots: Record<string, number> = { west: 1, central: 1, east: 1 };
  readonly requests: Record<string, { readonly record: object }> = {};
  /** Each effect, with its key or epoch. */
  readonly happened: string[] = [];
  due: readonly DuePlan[] = [];
  readonly agents = new Map<string, { readonly runs: Runs; readonly end: () => void }>();
  /** Called when a step takes effect. It may kill the agent that runs the step. */
  onEffect: (region: string, what: string) => void = () => undefined;

  start(region: string): void {
    this.agents.get(region)?.end();
    this.boots[region] = (this.boots[region] ?? 0) + 1;
    const boot = String(this.boots[region]);
    const life = new AbortController();
    const isDead = () => life.signal.aborted;
    /** A dead agent never receives the outcome. */
    const effect = async <T>(what: string, change: () => void, outcome: T): Promise<T> => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      if (!isDead()) {
        change();
        this.happened.push(what);
        this.onEffect(region, what);
      }
      return isDead() ? await new Promise<T>(() => undefined) : outcome;
    };
    const view = () => seen(this.sights);
    const state = () =>
      ({
        self: region,
        topology: { regions: [] },
        requests: this.requests,
        timing: { silentMs: 1000 },
        agents: Object.fromEntries(
          Object.entries(this.boots).map(([name, life]) => [
            name,
            { record: { boot: String(life) }, seenAt: systemClock.now() },
          ]),
        ),
        dataStores: {
          [storeName]: { lease: { record: { epoch: this.sights.leader === "central" ? 4 : 3 } } },
        },
      }) as unknown as AgentState;
    const runtime = timedRuntime({ store }, life.signal);
    const runs = startRuns(runtime, {
      region,
      boot,
      state,
      view,
      digest,
      seal,
      note: async () => undefined,
      marks: noMarks,
      commands: {
        whyNotAllowed: () => "",
        run: (name, { key }) =>
          effect<CommandOutcome>(`${name} ${key}`, () => undefined, {
            kind: "done",
            because: "exit code 0",
          }),
      },
      ordering: {
        drain: (name) =>
          effect("drain", () => (this.sights = { ...this.sights, drained: { [name]: 1 } }), {
            kind: "ordered" as const,
            record: {} as never,
          }),
        degrade: async () => assert.fail("no level is ordered"),
        submit: async (id, body: RequestBody) => {
          const record = { id, ...body, status: "succeeded", detail: "central leads" };
          const isMeant = this.sights.leader !== "central" && body.ifEpoch === 3;
          this.requests[id] ??= { record: isMeant ? record : { ...record, status: "refused" } };
          if (isMeant)
            await effect(
              "switchover",
              () => (this.sights = { ...this.sights, leader: "central" }),
              undefined,
            );
          return { kind: "accepted", record: record as never, repeated: false };
        },
      },
      measurements: {
        whyNot: (condition) => unmetReason(condition, view()) ?? "",
        isUnattainable: () => false,
      },
      expand: (name) => (name === plan.name ? plan : null),
      whyNoDrain: () => null,
      due: () => this.due,
    });
    void (async () => {
      for await (const event of store.watch("run/", 0, life.signal)) {
        const records =
          event.kind === "snapshot"
            ? event.records
            : event.kind === "changes"
              ? event.changes.flatMap((one) => (one.kind === "put" ? [one.record] : []))
              : [];
        for (const record of records) runtime.hear(record);
      }
    })();
    this.agents.set(region, { runs, end: () => life.abort() });
  }

  get any(): Runs {
    return [...this.agents.values()][0]?.runs ?? assert.fail("no agent lives");
  }

  end(): void {
    for (const { end } of this.agents.values()) end();
  }
}

async function carryOut(
  request: string,
  dieAt: string,
): Promise<{ readonly run: Run; readonly happened: readonly string[] }> {
  const world = new World();
  for (const region of ["central", "east"]) world.start(region);
  let hasDied = false;
  world.onEffect = (region, what) => {
    if (hasDied || !what.startsWith(dieAt)) return;
    hasDied = true;
    world.start(region);
  };
  try {
    const body = { plan: plan.name, by: "lead", why: "a test" };
    const begun = await world.any.start(request, body, soon());
    assert.ok(begun.kind === "taken");
    assert.deepEqual(
      (await world.any.start(request, body, soon())).kind,
      "taken",
      "the same request is the same run",
    );
    const { id } = begun.view;
    let run: Run | undefined;
    await eventually(`a run that loses an agent in ${dieAt || "no step"} ends`, 20_000, async () => {
      run = world.any.all().find((one) => one.id === id);
      for (const [step, { state, question }] of Object.entries(run?.progress ?? {}))
        if (state === "asks") {
          assert.deepEqual([step, question], ["stop", "unknown"], "only this one may not run twice");
          await world.any.answer(id, { answer: "done", by: "lead", why: "I looked" }, () => "", soon());
        }
      return run?.ended != null;
    });
    return { run: run as Run, happened: world.happened };
  } finally {
    world.end();
  }
}

test("a run finishes whichever step its agent is killed in, and non-idempotent steps run once", async () => {
  for (const [index, dieAt] of ["", "stop", "drain", "switchover", "scale"].entries()) {
    const { run, happened } = await carryOut(`west.${index}`, dieAt);
    assert.equal(run.ended?.how, "done", `${dieAt}: ${JSON.stringify(run)}`);
    const of = (what: string) => happened.filter((one) => one.startsWith(what));
    assert.deepEqual([of("stop").length, of("switchover").length], [1, 1], `${dieAt}: ${happened}`);
    assert.equal(new Set(of("scale")).size, 1, "a repetition has the key of the first try");
    assert.equal(of("scale").length, dieAt === "scale" ? 2 : 1);
  }
});

test("a plan that follows a failover starts once per loss, however many agents see it", async () => {
  const world = new World();
  world.due = ["a", "b"].map((incident) => ({
    plan: plan.name,
    region: "west",
    incident,
    // Runs of earlier tests do not belong to this failover.
    since: Date.now(),
  }));
  try {
    for (const region of ["central", "east"]) world.start(region);
    const begun = () => world.any.all().filter(({ by }) => by === "holdfast");
    await eventually("it is over", 20_000, () => begun().some(({ ended }) => ended !== null));
    await new Promise((resolve) => setTimeout(resolve, 300));
    assert.equal(begun().length, 1);
    assert.equal(begun()[0]?.now, "unplanned");
  } finally {
    world.end();
  }
});

test("a run record that was tampered with is unreadable, and one with an unknown step kind is left alone", () => {
  const done = { state: "done", by: "east/1", tries: 1, at: 1, because: "" };
  const run: Run = {
    schema: 1,
    id: "west.9",
    request: "a",
    writes: 1,
    plan: plan.name,
    region: "west",
    now: "planned",
    by: "lead",
    why: "",
    at: 1,
    steps: plan.steps,
    progress: {},
    answers: [],
    isBack: false,
    ended: null,
  };
  const text = runText(run, seal);
  assert.deepEqual(readRun(text, seal), { kind: "read", run, isKnown: true });
  for (const [what, changed] of [
    ["a step", text.replace("stop", "rm")],
    ["what commands are told", text.replace('"region":"west"', '"region":"--all"')],
    ["what was done", text.replace('"progress":{}', `"progress":{"stop":${JSON.stringify(done)}}`)],
  ] as const) {
    assert.notEqual(changed, text);
    assert.equal(readRun(changed, seal).kind, "unreadable", what);
  }
  assert.equal(readRun("{}", seal).kind, "unreadable");
  const [step] = plan.steps;
  const newer = { ...run, steps: [{ ...step, act: { kind: "teleport" } }] } as unknown as Run;
  const read = readRun(runText(newer, seal), seal);
  assert.equal(read.kind === "read" && read.isKnown, false);
});
